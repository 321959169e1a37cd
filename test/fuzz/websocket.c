/* Fuzzes the WebSocket frame parser. */
#include "../../images/node/src/common/websocket.h"

#include <string.h>

#include "fuzz.h"

const struct example examples[] = {
    EXAMPLE("\x81\x81\1\2\3\4?"),
    EXAMPLE("\x89\x05hello"),
    EXAMPLE("\x88\x80\0\0\0\0"),
    EXAMPLE("\x81\x7e\0\x80{\"server\":\"rs1\",\"client\":\"10.0.0.1:4000\",\"asked\":\"10.0.0.100:80\",\"toa\":\"none\",\"more\":\"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx\"}"),
};
const size_t n_examples = sizeof examples / sizeof *examples;

int fuzz_one(const char *data, size_t len) {
  struct ws_frame f, again;
  struct buf payload = {0}, whole = {0};
  if (ws_frame(data, len, &f) != 1) return 0;
  must(f.head + f.len <= len);
  must(!f.mask || (f.mask >= data + 2 && f.mask + 4 == data + f.head));
  ws_payload(&payload, data, &f);
  must(payload.len == f.len);
  /* The frame must round-trip. */
  ws_add(&whole, (enum ws_kind)f.kind, payload.data, payload.len);
  must(ws_frame(whole.data, whole.len, &again) == 1 && again.kind == f.kind && again.len == f.len && !again.mask);
  must(f.len == 0 || memcmp(whole.data + again.head, payload.data, f.len) == 0);
  buf_free(&payload);
  buf_free(&whole);
  return 1;
}
