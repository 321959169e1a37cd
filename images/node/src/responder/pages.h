/* The responses of all protocols that carry HTTP requests. */
#ifndef PAGES_H
#define PAGES_H

#include "session.h"

struct page {
  int status;
  struct buf headers; /* lines that end with CRLF */
  struct buf body;
};

/* Stores a header of HTTP/2 or a variable of CGI in a request, if it is one that selects a page. */
void set_request_field(struct request *r, const char *name, size_t name_len, const char *value, size_t len);

/* Returns the response to the session's request. */
struct page build_page(const struct session *s);
void free_page(struct page *p);

/* Appends the response to the session's request. `start` precedes the status, and `headers` follow it. */
void add_response(struct buf *out, const struct session *s, const char *start, const char *headers);

/* Appends the body of /json. */
void add_json(struct buf *out, const struct session *s);

#endif
