/* The protocols with which a web server passes a request to an application, as CGI variables (RFC 3875). */
#define _GNU_SOURCE
#include <limits.h>
#include <string.h>

#include "../common/numbers.h"
#include "pages.h"

/* FastCGI Specification 1.0, section 8. */
enum { BEGIN_REQUEST = 1, END_REQUEST = 3, PARAMS = 4, STDIN = 5, STDOUT = 6, GET_VALUES = 9, GET_VALUES_RESULT = 10 };
enum { RECORD_HEADER_BYTES = 8, RECORD_MAX = 32768, KEEP_CONN = 1 };

static void add_record(struct session *s, unsigned char type, const char *data, size_t len) {
  const unsigned char *request = (unsigned char *)s->in.data;
  unsigned char header[RECORD_HEADER_BYTES] = {1, type, request[2], request[3], (unsigned char)(len >> 8), (unsigned char)len};
  buf_add(&s->out, header, sizeof header);
  buf_add(&s->out, data, len);
}

/* Reads a length of one or four bytes (section 3.4). Returns more than `b` has if it is cut off. */
static size_t read_length(const struct buf *b, size_t *at) {
  const unsigned char *data = (unsigned char *)b->data;
  if (*at < b->len && data[*at] < 128) return data[(*at)++];
  if (b->len - *at < 4) return b->len + 1;
  data += *at, *at += 4;
  return (size_t)(data[0] & 127) << 24 | (size_t)data[1] << 16 | (size_t)data[2] << 8 | data[3];
}

static void respond_fastcgi(struct session *s) {
  const struct buf *v = &s->variables;
  struct buf response = {0};
  s->request = (struct request){0};
  for (size_t at = 0; at < v->len;) {
    size_t name_len = read_length(v, &at), len = read_length(v, &at);
    if (name_len + len > v->len - at) break;
    set_request_field(&s->request, v->data + at, name_len, v->data + at + name_len, len);
    at += name_len + len;
  }
  add_response(&response, s, "Status:", "");
  for (size_t at = 0; at < response.len; at += RECORD_MAX)
    add_record(s, STDOUT, response.data + at, response.len - at < RECORD_MAX ? response.len - at : RECORD_MAX);
  buf_free(&response);
  add_record(s, STDOUT, NULL, 0);
  add_record(s, END_REQUEST, (char[8]){0}, 8);
  s->is_closing = !s->keeps_alive;
}

int handle_fastcgi(struct session *s) {
  const unsigned char *header = (unsigned char *)s->in.data;
  s->state = FASTCGI;
  if (s->in.len < RECORD_HEADER_BYTES) return 0;
  size_t len = (size_t)header[4] << 8 | header[5], size = RECORD_HEADER_BYTES + len + header[6];
  if (s->in.len < size) return 0;
  const char *content = s->in.data + RECORD_HEADER_BYTES;
  if (header[1] == BEGIN_REQUEST && len > 2) s->variables.len = 0, s->keeps_alive = content[2] & KEEP_CONN;
  if (header[1] == PARAMS && s->variables.len < HEAD_MAX) buf_add(&s->variables, content, len);
  if (header[1] == STDIN && len == 0) respond_fastcgi(s);
  if (header[1] == GET_VALUES) add_record(s, GET_VALUES_RESULT, "\17\1FCGI_MPXS_CONNS0", 18);
  buf_drop(&s->in, size);
  return 1;
}

static void set_variable(struct session *s, const char *name, size_t name_len, const char *value, size_t len) {
  set_request_field(&s->request, name, name_len, value, len);
  if (name_len == 14 && memcmp(name, "CONTENT_LENGTH", 14) == 0) parse_leading_number(value, len, LLONG_MAX, &s->body);
}

/* A connection of uwsgi or SCGI has one request. */
static int respond_once(struct session *s, size_t head_len, const char *start) {
  add_response(&s->out, s, start, "");
  buf_drop(&s->in, head_len);
  s->state = HTTP;
  return s->is_closing = 1;
}

static size_t read_little_endian(const char *data) { return (unsigned char)data[0] | (size_t)(unsigned char)data[1] << 8; }

/* A header of four bytes with the size of the variables, each of whose names and values follows its own size. */
int handle_uwsgi(struct session *s) {
  const char *data = s->in.data;
  size_t end = 4 + read_little_endian(data + 1);
  if (s->in.len < end) return 0;
  for (size_t name = 6, value; name <= end && (value = name + read_little_endian(data + name - 2) + 2) <= end;) {
    size_t len = read_little_endian(data + value - 2);
    if (value + len <= end) set_variable(s, data + name, value - 2 - name, data + value, len);
    name = value + len + 2;
  }
  return respond_once(s, end, "HTTP/1.1");
}

/* LENGTH:NAME<NUL>VALUE<NUL>..., and a comma. */
int handle_scgi(struct session *s) {
  long long len = 0;
  size_t start = parse_leading_number(s->in.data, s->in.len, HEAD_MAX, &len) + 1;
  if (s->in.len <= start + (size_t)len) return 0;
  const char *end = s->in.data + start + len;
  for (const char *name = s->in.data + start, *value, *next; (value = memchr(name, 0, (size_t)(end - name))); name = next + 1) {
    if (!(next = memchr(value + 1, 0, (size_t)(end - value - 1)))) break;
    set_variable(s, name, (size_t)(value - name), value + 1, (size_t)(next - value - 1));
  }
  return respond_once(s, start + (size_t)len + 1, "Status:");
}
