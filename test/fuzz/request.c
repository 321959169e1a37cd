/* Fuzzes the HTTP request parser. */
#define _GNU_SOURCE
#include "../../images/node/src/responder/http-request.h"
#include "../../images/node/src/responder/handshake.h"

#include <string.h>

#include "fuzz.h"

const struct example examples[] = {
    EXAMPLE("GET /json HTTP/1.1\r\nHost: 10.0.0.1\r\nConnection: keep-alive\r\n\r\n"),
    EXAMPLE("POST /a?b HTTP/1.1\r\nHost: x\r\ncontent-length: 3\r\nConnection: close\r\n\r\nabc"),
    EXAMPLE("HEAD / HTTP/1.0\r\nconnection:keep-alive\r\n\r\nGET / HTTP/1.1\r\n\r\n"),
    EXAMPLE("GET /ws HTTP/1.1\r\nUpgrade: websocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"),
};
const size_t n_examples = sizeof examples / sizeof *examples;

int fuzz_one(const char *data, size_t len) {
  struct http_request r;
  char accept[WS_ACCEPT + 1];
  if (http_request(data, len, &r) != 1) return 0;
  CHECK(r.head <= len && data[r.head - 1] == '\n');
  CHECK(r.length >= 0);
  CHECK(r.path > data && r.path + r.path_len <= data + r.head);
  CHECK(memchr(r.path, ' ', r.path_len) == NULL && memchr(r.path, '?', r.path_len) == NULL);
  CHECK(!r.host || (r.host > data && r.host + r.host_len <= data + r.head));
  CHECK(!r.key || (r.key > data && r.key + r.key_len <= data + r.head));
  if (r.key && ws_accept(r.key, r.key_len, accept) == 0) CHECK(strlen(accept) == WS_ACCEPT);
  return 1;
}
