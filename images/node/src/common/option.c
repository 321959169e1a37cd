#define _GNU_SOURCE
#include "option.h"

#include <string.h>

/* Kinds that have no length (RFC 791, RFC 9293 §3.1). */
#define END 0
#define NOP 1

/* Kind, length, port, address. */
#define HEAD 4
#define LENGTH4 (HEAD + sizeof(struct in_addr))
#define LENGTH6 (HEAD + sizeof(struct in6_addr))

struct in6_addr map_ipv4(const void *v4) {
  struct in6_addr address = {.s6_addr = {[10] = 0xff, [11] = 0xff}};
  memcpy(&address.s6_addr[12], v4, sizeof(struct in_addr));
  return address;
}

int find_client_option(const unsigned char *options, size_t len, unsigned char kind, struct client *out) {
  for (size_t offset = 0, length; offset < len && options[offset] != END; offset += length) {
    length = options[offset] == NOP ? 1 : offset + 1 < len ? options[offset + 1] : 0;
    if (length < (options[offset] == NOP ? 1 : 2) || length > len - offset) return -1;
    if (options[offset] != kind || (length != LENGTH4 && length != LENGTH6)) continue;
    memcpy(&out->port, options + offset + 2, sizeof out->port);
    if (length == LENGTH4) out->address = map_ipv4(options + offset + HEAD);
    else memcpy(&out->address, options + offset + HEAD, sizeof out->address);
    return 0;
  }
  return -1;
}
