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
  struct ws_frame f, reparsed;
  struct buf payload = {0}, serialized = {0};
  if (ws_frame(data, len, &f) != 1) return 0;
  CHECK(f.head + f.len <= len);
  CHECK(!f.mask || (f.mask >= data + 2 && f.mask + 4 == data + f.head));
  ws_payload(&payload, data, &f);
  CHECK(payload.len == f.len);
  /* The frame must round-trip. */
  ws_add(&serialized, (enum ws_kind)f.kind, payload.data, payload.len);
  CHECK(ws_frame(serialized.data, serialized.len, &reparsed) == 1 && reparsed.kind == f.kind && reparsed.len == f.len && !reparsed.mask);
  CHECK(f.len == 0 || memcmp(serialized.data + reparsed.head, payload.data, f.len) == 0);
  buf_free(&payload);
  buf_free(&serialized);
  return 1;
}
