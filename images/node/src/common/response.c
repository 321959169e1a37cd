#define _GNU_SOURCE
#include "response.h"

#include <limits.h>
#include <string.h>
#include <strings.h>

#include "numbers.h"

const char *find_after(const char *data, size_t len, const char *text) {
  size_t size = strlen(text);
  for (; len >= size; data++, len--)
    if (strncasecmp(data, text, size) == 0) return data + size;
  return NULL;
}

int parse_http_response(const char *data, size_t len, struct http_response *out) {
  static const char version[] = "HTTP/1.";
  size_t prefix_len = sizeof version - 1;
  if (memcmp(data, version, len < prefix_len ? len : prefix_len) != 0) return -1;
  const char *end = memmem(data, len, "\r\n\r\n", 4);
  if (!end) return 0;
  size_t head = (size_t)(end - data) + 4;
  long long status;
  /* HTTP/1.1 200 */
  if (head < prefix_len + 5 || data[prefix_len + 1] != ' ' || parse_leading_number(data + prefix_len + 2, 3, 999, &status) != 3) return -1;
  *out = (struct http_response){.status = (int)status, .head = head, .length = -1};
  const char *field = find_after(data, head, "\r\ncontent-length:");
  if (!field) return 1;
  while (*field == ' ' || *field == '\t') field++;
  return parse_leading_number(field, (size_t)(end - field), LLONG_MAX, &out->length) > 0 ? 1 : -1;
}

size_t line_length(const char *data, size_t len) {
  size_t n = 0;
  while (n < len && data[n] != '\r' && data[n] != '\n' && data[n] != 0) n++;
  return n;
}

int parse_banner(const char *data, size_t len, const char **content, size_t *content_len) {
  /*
   * MySQL's greeting: a length of three bytes, a number (0), the protocol's version (10), the server's version as text.
   */
  size_t head = len > 4 && data[3] == 0 && data[4] == 10 ? 5 : 0;
  const char *end = head ? memchr(data + head, 0, len - head) : memchr(data, '\n', len);
  if (!end) return 0;
  *content = data + head;
  *content_len = line_length(data + head, (size_t)(end - data) - head);
  return 1;
}

static int is_name_char(char c) {
  return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || c == '-' || c == '.' || c == '_';
}

void parse_server_name(const char *data, size_t len, char out[SERVER_NAME_MAX + 1]) {
  const char *name = find_after(data, len, "\nX-Lab-Server: "), *end = data + len;
  size_t n = 0;
  if (!name) name = find_after(data, len, "{\"server\":\"");
  while (name && name < end && n < SERVER_NAME_MAX && is_name_char(*name)) out[n++] = *name++;
  out[n] = 0;
}

long long parse_sequence_number(const char *data, size_t len) {
  long long number = 0;
  const char *digits = find_after(data, len, "\"n\":");
  if (digits) parse_leading_number(digits, (size_t)(data + len - digits), LLONG_MAX, &number);
  return number;
}

/* Adds letters to an FNV-1a hash. Bytes outside ASCII count as letters. */
static unsigned digest_letters(unsigned digest, const char *data, size_t len) {
  for (const unsigned char *c = (const unsigned char *)data; len > 0; c++, len--)
    if (*c > 127 || ((*c | 32) >= 'a' && (*c | 32) <= 'z')) digest = (digest ^ *c) * FNV_PRIME;
  return digest;
}

/* `name` begins with a line break and ends with a colon. */
static int header_includes(const char *head, size_t len, const char *name, const char *token) {
  const char *value = find_after(head, len, name);
  return value && find_after(value, line_length(value, (size_t)(head + len - value)), token);
}

static int parse_hex_digit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  return (c | 32) >= 'a' && (c | 32) <= 'f' ? (c | 32) - 'a' + 10 : -1;
}

/*
 * Measures a chunked body (RFC 9112 section 7.1), and with `decode` moves its content to the start. Returns like
 * summarize_http_response.
 */
static int read_chunks(char *body, size_t len, int decode, size_t *content_len) {
  *content_len = 0;
  for (size_t offset = 0;;) {
    const char *line_end = memmem(body + offset, len - offset, "\r\n", 2);
    if (!line_end) return 0;
    size_t size = 0, data = (size_t)(line_end - body) + 2;
    if (parse_hex_digit(body[offset]) < 0) return -1;
    for (int digit; (digit = parse_hex_digit(body[offset])) >= 0; offset++)
      if ((size = size * 16 + (size_t)digit) > INT_MAX) return -1;
    if (size == 0) return memmem(line_end, len - data + 2, "\r\n\r\n", 4) != NULL;
    if (len - data < size + 2) return 0;
    if (decode) memmove(body + *content_len, body + data, size);
    *content_len += size;
    offset = data + size + 2;
  }
}

int summarize_http_response(char *data, size_t len, int ended, const char *text, struct response_summary *out) {
  struct http_response header;
  int parsed;
  while ((parsed = parse_http_response(data, len, &header)) == 1 && header.status < 200 && header.status != 101)
    data += header.head, len -= header.head;
  if (parsed != 1) return ended ? -1 : parsed;
  char *body = data + header.head;
  size_t body_len = len - header.head;
  int keeps_alive = data[7] == '0' ? header_includes(data, header.head, "\r\nconnection:", "keep-alive")
                                   : !header_includes(data, header.head, "\r\nconnection:", "close");
  if (header.status == 101 || header.status == 204 || header.status == 304) {
    body_len = 0;
  } else if (header_includes(data, header.head, "\r\ntransfer-encoding:", "chunked")) {
    if ((parsed = read_chunks(body, len - header.head, 0, &body_len)) == 1) read_chunks(body, len - header.head, 1, &body_len);
  } else if (header.length >= 0) {
    if ((parsed = body_len >= (unsigned long long)header.length)) body_len = (size_t)header.length;
  } else {
    parsed = ended, keeps_alive = 0;
  }
  if (parsed != 1) return ended ? -1 : parsed;
  /* The text of a page that must not be cached may change at any time, like that of a status page. Its title does not. */
  int is_dynamic = header_includes(data, header.head, "\r\ncache-control:", "no-cache") || header_includes(data, header.head, "\r\ncache-control:", "no-store");
  const char *title = is_dynamic ? find_after(body, body_len, "<title>") : NULL;
  const char *title_end = title ? memchr(title, '<', (size_t)(body + body_len - title)) : NULL;
  const char *location = find_after(data, header.head, "\r\nlocation:");
  unsigned digest = digest_letters(FNV_OFFSET, location, location ? line_length(location, (size_t)(body - location)) : 0);
  digest = title_end ? digest_letters(digest, title, (size_t)(title_end - title)) : digest_letters(digest, body, body_len);
  *out = (struct response_summary){header.status, !keeps_alive, memmem(body, body_len, text, strlen(text)) != NULL, digest, ""};
  parse_server_name(data, header.head + body_len, out->server);
  return 1;
}

void summarize_raw_response(const char *data, size_t len, const char *text, struct response_summary *out) {
  const char *line = data;
  size_t line_len = line_length(data, len);
  parse_banner(data, len, &line, &line_len);
  *out = (struct response_summary){200, 1, memmem(data, len, text, strlen(text)) != NULL, digest_letters(FNV_OFFSET, line, line_len), ""};
  parse_server_name(data, len, out->server);
}
