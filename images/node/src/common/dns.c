#include "dns.h"

#include <string.h>

#include "response.h"

#define HEADER 12

#define MAX_NAME 253

size_t dns_query(char out[DNS_QUERY_MAX], const char *name, unsigned short id, int tcp) {
  const char header[HEADER] = {(char)(id >> 8), (char)id, 1 /* recursion desired */, 0, 0, 1 /* one question */};
  const char type_and_class[] = {0, 0, *name ? 1 /* A */ : 16 /* TXT */, 0, 1 /* IN */};
  char *start = out + (tcp ? 2 : 0), *end = (char *)memcpy(start, header, HEADER) + HEADER;
  if (!*name) name = "server.lab";
  for (const char *label = name, *stop = name + strnlen(name, MAX_NAME); label < stop; label++) {
    char *length = end++;
    while (label < stop && *label != '.') *end++ = *label++;
    *length = (char)(end - length - 1);
  }
  end = (char *)memcpy(end, type_and_class, sizeof type_and_class) + sizeof type_and_class;
  if (tcp) out[0] = (char)((end - start) >> 8), out[1] = (char)(end - start);
  return (size_t)(end - out);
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
  int code = byte[3] & 15;
  int status = code == 0 ? (byte[6] | byte[7] ? 200 : 204) : code == 3 ? 404 : code == 5 ? 403 : 500;
  if (!(byte[2] & 128)) return -1;
  *text = find_after(data, len, "{\"server\":\"");
  *text_len = 0;
  if (!*text) return status;
  *text -= sizeof "{\"server\":\"" - 1;
  const char *end = memchr(*text, '}', len - (size_t)(*text - data));
  if (end) *text_len = (size_t)(end - *text) + 1;
  return status;
}
