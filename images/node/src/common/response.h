/* Parsers for server responses. They accept arbitrary bytes, which need not be NUL-terminated. */
#ifndef RESPONSE_H
#define RESPONSE_H

#include <stddef.h>

#define SERVER_NAME_MAX 63

/* A parsed HTTP response header. */
struct http_response {
  int status;
  size_t head;      /* bytes before the body */
  long long length; /* Content-Length; -1: it has none */
};

/* Case-insensitive search. Returns a pointer just past the match, or NULL. */
const char *find_after(const char *data, size_t len, const char *text);

/* Parses the header of a response: returns 1 if it is complete, 0 if more data is needed, -1 if it is not HTTP. */
int parse_http_response(const char *data, size_t len, struct http_response *out);

/*
 * Locates the server's banner line, or the version in a MySQL greeting. Returns 1 if complete, 0 if more data is
 * needed.
 */
int parse_banner(const char *data, size_t len, const char **content, size_t *content_len);

/* Returns the number of bytes before the end of the first line, or before a NUL. */
size_t line_length(const char *data, size_t len);

/* Reads the server's name from a header or from JSON; empty if there is none. */
void parse_server_name(const char *data, size_t len, char out[SERVER_NAME_MAX + 1]);

/* Returns the sequence number echoed in a JSON response, or 0 if there is none. */
long long parse_sequence_number(const char *data, size_t len);

#endif
