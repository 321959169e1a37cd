#include "dns.h"

#include <string.h>

#include "response.h"

#define HEADER 12

/* 6server3lab0, type TXT, class IN (RFC 1035 section 4.1.2) */
static const char QUESTION[] = "\6server\3lab\0\0\20\0\1";

size_t dns_query(char out[DNS_QUERY_MAX], unsigned short id, int tcp) {
  const char header[HEADER] = {(char)(id >> 8), (char)id, 1 /* recursion desired */, 0, 0, 1 /* one question */};
  size_t question = sizeof QUESTION - 1, len = HEADER + question, offset = 0;
  if (tcp) {
    out[offset++] = 0;
    out[offset++] = (char)len;
  }
  memcpy(out + offset, header, HEADER);
  memcpy(out + offset + HEADER, QUESTION, question);
  return offset + len;
}

void dns_large_query(char *out, size_t size, int tcp) {
  /* A header with one question and one additional record; the question; and OPT for responses of 4096 bytes. */
  static const char START[] = "\0\1\1\0\0\1\0\0\0\0\0\1" "\5large\3lab\0\0\20\0\1" "\0\0\51\20\0\0\0\0\0";
  memset(out, 0, size);
  if (tcp) size -= 2, *out++ = (char)(size >> 8), *out++ = (char)size;
  size_t options = size - (sizeof START - 1) - 2, padding = options - 4;
  const char lengths[] = {(char)(options >> 8), (char)options, 0, 12 /* padding */, (char)(padding >> 8), (char)padding};
  memcpy(out, START, sizeof START - 1);
  memcpy(out + sizeof START - 1, lengths, sizeof lengths);
}

int dns_answer(const char *data, size_t len, int tcp, unsigned short *id, const char **text, size_t *text_len) {
  const unsigned char *byte = (const unsigned char *)data;
  if (tcp) {
    if (len < 2) return 0;
    size_t message_len = (size_t)(byte[0] << 8 | byte[1]);
    if (len - 2 < message_len) return 0;
    data += 2, byte += 2, len = message_len;
  }
  if (len < HEADER) return -1;
  *id = (unsigned short)(byte[0] << 8 | byte[1]);
  /* Accept only responses with NOERROR or NXDOMAIN. */
  int code = byte[3] & 15;
  if (!(byte[2] & 128) || (code != 0 && code != 3)) return -1;
  *text = find_after(data, len, "{\"server\":\"");
  *text_len = 0;
  if (!*text) return 1;
  *text -= sizeof "{\"server\":\"" - 1;
  const char *end = memchr(*text, '}', len - (size_t)(*text - data));
  if (end) *text_len = (size_t)(end - *text) + 1;
  return 1;
}
