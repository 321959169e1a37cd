/* Parsers for server responses. They accept arbitrary bytes, which need not be NUL-terminated. */
#ifndef RESPONSE_H
#define RESPONSE_H

#include <stddef.h>

#define SERVER_NAME_MAX 63

#define FNV_OFFSET 2166136261u
#define FNV_PRIME 16777619u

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

/* What distinguishes one response from another. */
struct response_summary {
  int status;                       /* 200 for protocols other than HTTP */
  int closes;                       /* the server announced that it closes the connection */
  int has_text;                     /* the content includes the text that was asked for */
  unsigned digest;                  /* of the letters in the content and the Location header, so not of counters or dates */
  char server[SERVER_NAME_MAX + 1]; /* see parse_server_name */
};

/*
 * Summarizes an HTTP/1 response, framed as in RFC 9112 section 6.3. Interim responses are skipped. Returns 1 if it is
 * complete, 0 if more data is needed, -1 if it is invalid or cut off. Once complete, `data` may have been modified.
 * `ended` says that the server has closed the connection.
 */
int summarize_http_response(char *data, size_t len, int ended, const char *text, struct response_summary *out);

/* Summarizes the first bytes from a server that does not speak HTTP. Only their first line counts towards the digest. */
void summarize_raw_response(const char *data, size_t len, const char *text, struct response_summary *out);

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
