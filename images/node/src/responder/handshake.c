#include "handshake.h"

#include <mbedtls/base64.h>
#include <mbedtls/sha1.h>
#include <string.h>

/* Appended to the client's key (§1.3). */
#define GUID "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
/* A key is 16 bytes in base64. */
#define KEY 24

int ws_accept(const char *key, size_t len, char out[WS_ACCEPT + 1]) {
  unsigned char hash[20];
  char text[KEY + sizeof GUID];
  size_t written;
  if (len != KEY) return -1;
  memcpy(text, key, KEY);
  memcpy(text + KEY, GUID, sizeof GUID);
  if (mbedtls_sha1((unsigned char *)text, KEY + sizeof GUID - 1, hash) != 0) return -1;
  return mbedtls_base64_encode((unsigned char *)out, WS_ACCEPT + 1, &written, hash, sizeof hash) == 0 ? 0 : -1;
}
