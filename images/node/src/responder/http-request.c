#define _GNU_SOURCE
#include "http-request.h"

#include <limits.h>
#include <string.h>
#include <strings.h>

#include "../common/response.h"
#include "../common/numbers.h"

/* Returns a pointer to a header field's value, or NULL if it is absent. The header must end with an empty line. */
static const char *find_header_value(const char *data, size_t head, const char *field) {
  const char *value = find_after(data, head, field);
  while (value && (*value == ' ' || *value == '\t')) value++;
  return value;
}

int http_request(const char *data, size_t len, struct http_request *out) {
  if (len == 0 || !memchr(data, '\n', len)) return len == 0 || (*data >= 'A' && *data <= 'Z') ? 0 : -1;
  /* METHOD PATH HTTP/1.1 */
  const char *line_end = data + line_length(data, len), *path = memchr(data, ' ', (size_t)(line_end - data));
  if (!path++) return -1;
  const char *path_end = memchr(path, ' ', (size_t)(line_end - path));
  if (!path_end || line_end - path_end != sizeof " HTTP/1.1" - 1 || memcmp(path_end, " HTTP/1.", 8) != 0) return -1;
  /* Scripts end their lines with a bare LF, which a server may accept (RFC 9112 section 2.2). */
  const char *end = line_end;
  while ((end = memchr(end, '\n', (size_t)(data + len - end))) && ++end < data + len) {
    if (*end == '\r' && end + 1 < data + len) end++;
    if (*end == '\n') break;
  }
  if (!end || end == data + len) return 0;
  size_t head = (size_t)(end - data) + 1;
  const char *query = memchr(path, '?', (size_t)(path_end - path));
  const char *connection = find_header_value(data, head, "\nconnection:"), *length = find_header_value(data, head, "\ncontent-length:");
  const char *key = find_header_value(data, head, "\nsec-websocket-key:");
  *out = (struct http_request){.head = head, .path = path, .path_len = (size_t)((query ? query : path_end) - path)};
  out->is_head = path - data == 5 && memcmp(data, "HEAD ", 5) == 0;
  out->keep_alive = line_end[-1] == '0' ? connection && strncasecmp(connection, "keep-alive", 10) == 0
                                   : !connection || strncasecmp(connection, "close", 5) != 0;
  out->key = key;
  out->key_len = key ? line_length(key, (size_t)(data + head - key)) : 0;
  out->host = find_header_value(data, head, "\nhost:");
  out->host_len = out->host ? line_length(out->host, (size_t)(data + head - out->host)) : 0;
  if ((out->is_chunked = find_after(data, head, "\ntransfer-encoding:") != NULL)) return 1;
  if (length && parse_leading_number(length, (size_t)(data + head - length), LLONG_MAX, &out->length) == 0) return -1;
  return 1;
}
