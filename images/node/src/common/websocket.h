/* Minimal WebSocket support (RFC 6455): single-frame messages, ping and close. The parser accepts arbitrary bytes. */
#ifndef WEBSOCKET_H
#define WEBSOCKET_H

#include <stddef.h>

#include "buf.h"

enum ws_kind { WS_TEXT = 1, WS_BINARY = 2, WS_CLOSE = 8, WS_PING = 9, WS_PONG = 10 };

struct ws_frame {
  int kind;
  size_t head, len; /* header and payload sizes in bytes */
  const char *mask; /* masking key, or NULL if unmasked */
};

/*
 * Parses a frame. Returns 1 if complete, 0 if more data is needed, -1 if unsupported (fragmented, uses extensions, or
 * 64 KiB or larger).
 */
int ws_frame(const char *data, size_t len, struct ws_frame *out);

/* Adds the payload of a complete frame at `data`, without its mask. */
void ws_payload(struct buf *out, const char *data, const struct ws_frame *f);

/* Adds a server's frame, which is not masked, with less than 64 KiB. */
void ws_add(struct buf *out, enum ws_kind kind, const char *data, size_t len);

#endif
