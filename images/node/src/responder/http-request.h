/* HTTP request parser. Accepts arbitrary bytes. */
#ifndef HTTP_REQUEST_H
#define HTTP_REQUEST_H

#include <stddef.h>

struct http_request {
  size_t head;      /* bytes before the body */
  long long length; /* of the body */
  int keep_alive;        /* whether the connection stays open after the response */
  int is_head;     /* HEAD: the response has no body */
  const char *path; /* without the query, with its length */
  size_t path_len;
  const char *key; /* Sec-WebSocket-Key, or NULL if absent */
  size_t key_len;
  const char *host; /* NULL if absent */
  size_t host_len;
  int is_chunked; /* if so, `length` is 0 */
};

/* Parses the header of a request: returns 1 if it is complete, 0 if more data is needed, -1 if it is not HTTP. */
int http_request(const char *data, size_t len, struct http_request *out);

#endif
