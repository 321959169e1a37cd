#include "websocket.h"

/* Bit masks for the first two bytes, and the markers for extended payload lengths (§5.2). */
enum { FINAL = 0x80, KIND = 0x0f, MASKED = 0x80, LENGTH = 0x7f, LENGTH_16_BIT = 126, LENGTH_64_BIT = 127 };

int ws_frame(const char *data, size_t len, struct ws_frame *out) {
  const unsigned char *head = (const unsigned char *)data;
  if (len < 2) return 0;
  size_t size = head[1] & LENGTH, bytes = 2;
  if ((head[0] & ~KIND) != FINAL || size == LENGTH_64_BIT) return -1;
  if (size == LENGTH_16_BIT) {
    if (len < 4) return 0;
    size = (size_t)head[2] << 8 | head[3];
    bytes = 4;
  }
  const char *mask = head[1] & MASKED ? data + bytes : NULL;
  *out = (struct ws_frame){.kind = head[0] & KIND, .head = bytes + (mask ? 4 : 0), .len = size, .mask = mask};
  return len >= out->head + size;
}

void ws_payload(struct buf *out, const char *data, const struct ws_frame *f) {
  size_t from = out->len;
  buf_add(out, data + f->head, f->len);
  for (size_t i = 0; f->mask && i < f->len; i++) out->data[from + i] ^= f->mask[i % 4];
}

void ws_add(struct buf *out, enum ws_kind kind, const char *data, size_t len) {
  unsigned char head[4] = {(unsigned char)(FINAL | kind), (unsigned char)len};
  size_t bytes = 2;
  if (len >= LENGTH_16_BIT) {
    head[1] = LENGTH_16_BIT;
    head[2] = (unsigned char)(len >> 8);
    head[3] = (unsigned char)len;
    bytes = 4;
  }
  buf_add(out, head, bytes);
  buf_add(out, data, len);
}
