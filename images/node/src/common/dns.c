#include "dns.h"

#include <stdio.h>
#include <string.h>

#define HEADER 12

#define MAX_NAME 253
/* The type, class, TTL and length that follow a record's name. */
#define RECORD_FIELDS 10

enum { TYPE_A = 1, TYPE_CNAME = 5, TYPE_TXT = 16 };

static size_t write_query(char *out, const char *name, const char *txt_name, unsigned short id, int tcp) {
  const char header[HEADER] = {(char)(id >> 8), (char)id, 1 /* recursion desired */, 0, 0, 1 /* one question */};
  const char type_and_class[] = {0, 0, *name ? TYPE_A : TYPE_TXT, 0, 1 /* IN */};
  char *start = out + (tcp ? 2 : 0), *end = (char *)memcpy(start, header, HEADER) + HEADER;
  if (!*name) name = txt_name;
  for (const char *label = name, *stop = name + strnlen(name, MAX_NAME); label < stop; label++) {
    char *length = end++;
    while (label < stop && *label != '.') *end++ = *label++;
    *length = (char)(end - length - 1);
  }
  end = (char *)memcpy(end, type_and_class, sizeof type_and_class) + sizeof type_and_class;
  if (tcp) out[0] = (char)((end - start) >> 8), out[1] = (char)(end - start);
  return (size_t)(end - out);
}

size_t dns_query(char out[DNS_QUERY_MAX], const char *name, unsigned short id, int tcp) { return write_query(out, name, "server.lab", id, tcp); }

void dns_large_query(char *out, const char *name, size_t size, int tcp) {
  /* An OPT record for responses of 4096 bytes. */
  static const char OPT[] = "\0\0\51\20\0\0\0\0\0";
  memset(out, 0, size);
  if (tcp) size -= 2, *out++ = (char)(size >> 8), *out++ = (char)size;
  size_t len = write_query(out, name, "large.lab", 1, 0);
  out[11] = 1; /* one additional record */
  size_t options = size - len - (sizeof OPT - 1) - 2, padding = options - 4;
  const char lengths[] = {(char)(options >> 8), (char)options, 0, 12 /* padding */, (char)(padding >> 8), (char)padding};
  memcpy(out + len, OPT, sizeof OPT - 1);
  memcpy(out + len + sizeof OPT - 1, lengths, sizeof lengths);
}

static size_t read_short(const unsigned char *byte) { return (size_t)(byte[0] << 8 | byte[1]); }

/*
 * Hashes the name at `at`, regardless of its case and compression (RFC 1035 section 4.1.4). Returns the offset after it, or 0
 * if it is invalid.
 */
static size_t read_name(const unsigned char *message, size_t len, size_t at, unsigned *digest) {
  size_t end = 0;
  *digest = FNV_OFFSET;
  for (int labels = 0; at < len && labels < MAX_NAME; labels++) {
    size_t size = message[at];
    if (size == 0) return end ? end : at + 1;
    if (size >= 0xc0 && at + 1 < len) {
      if (!end) end = at + 2;
      at = read_short(message + at) & 0x3fff;
    } else {
      for (size_t last = at + size; at <= last && at < len; at++) *digest = (*digest ^ (message[at] | 32u)) * FNV_PRIME;
    }
  }
  return 0;
}

/* Adds the addresses and aliases of the answer section to a summary. Returns 0 if they are cut off. */
static int summarize_records(const unsigned char *message, size_t len, const char *text, struct response_summary *out) {
  size_t at = HEADER;
  unsigned digest;
  for (size_t questions = read_short(message + 4); questions > 0; questions--, at += 4)
    if (!(at = read_name(message, len, at, &digest))) return 0;
  for (size_t records = read_short(message + 6); records > 0; records--) {
    if (!(at = read_name(message, len, at, &digest)) || at + RECORD_FIELDS > len) return 0;
    size_t type = read_short(message + at), size = read_short(message + at + 8), start = at + RECORD_FIELDS;
    if ((at = start + size) > len) return 0;
    if (type == TYPE_A && size == 4) {
      char address[16];
      snprintf(address, sizeof address, "%u.%u.%u.%u", message[start], message[start + 1], message[start + 2], message[start + 3]);
      if (strstr(address, text)) out->has_text = 1;
      digest = FNV_OFFSET;
      for (const char *c = address; *c; c++) digest = (digest ^ (unsigned)*c) * FNV_PRIME;
    } else if (type != TYPE_CNAME || !read_name(message, len, start, &digest)) {
      continue;
    }
    /* A sum does not depend on the order. Without more mixing, addresses that end in 1 and 4 could add up like 2 and 3. */
    digest = (digest ^ digest >> 16) * 0x85ebca6bu;
    out->digest += digest ^ digest >> 13;
  }
  return 1;
}

int dns_answer(const char *data, size_t len, int tcp, const char *text, unsigned short *id, struct response_summary *out) {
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
  *out = (struct response_summary){.status = status, .has_text = !*text};
  parse_server_name(data, len, out->server);
  int is_complete = summarize_records(byte, len, text, out), is_truncated = byte[2] & 2;
  /* Which records fit depends on their order. */
  if (is_truncated) out->digest = 0;
  return is_complete || is_truncated ? status : -1;
}
