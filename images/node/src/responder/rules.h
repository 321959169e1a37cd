/*
 * What the responder says besides its defaults. A rules file has one rule on a line, with tabs between the fields, in which
 * %XX stands for a byte. ADDRESS is a local address in canonical form or the path of a socket. An empty ADDRESS, PORT or
 * HOST matches any. The first page or greeting that matches applies.
 *
 *   page      ADDRESS PORT HOST PATH STATUS HEADERS BODY   each of the header lines ends with CRLF
 *   file      ADDRESS PORT HOST PATH STATUS HEADERS FILE   a page whose body is in a file
 *   text      ADDRESS PORT TEXT                            a line of the default page
 *   greeting  ADDRESS PORT BYTES DELAY_MS                  sent to a client that has been silent for this long
 *   reply     ADDRESS PORT REQUEST RESPONSE CLOSE          sent when the input begins with REQUEST. Unless CLOSE is empty,
 *                                                          the connection ends there
 *   mailbox   ADDRESS PORT FILE                            receives the mail that is sent with SMTP
 *   name      ADDRESS PORT NAME                            the name in the certificate, unless the client asks for one
 *   server    ADDRESS PORT NAME                            the server's name in responses, so that one process can be many
 */
#ifndef RULES_H
#define RULES_H

#include <stddef.h>

#include "session.h"

enum { PAGE_HOST, PAGE_PATH, PAGE_STATUS, PAGE_HEADERS, PAGE_BODY, MAX_RULE_ARGS };

struct rule {
  enum rule_kind { RULE_PAGE, RULE_FILE, RULE_TEXT, RULE_GREETING, RULE_REPLY, RULE_MAILBOX, RULE_NAME, RULE_SERVER } kind;
  const char *address;
  int port;
  struct {
    const char *data; /* followed by a NUL */
    size_t len;
  } args[MAX_RULE_ARGS];
  struct rule *next;
};

/* Adds the rules in a text, which is modified and must stay allocated. Exits if one is invalid. */
void add_rules(char *text);

/* Returns the next rule for a session's local endpoint, or NULL. Pass NULL for the first. */
const struct rule *next_rule(const struct session *s, const struct rule *previous);

/* Returns the first rule of a kind for a session's local endpoint, or NULL. */
const struct rule *find_rule(const struct session *s, enum rule_kind kind);

/* Appends the content of a file. Returns 0, or -1 if it cannot be read. */
int read_file(const char *path, struct buf *out);

#endif
