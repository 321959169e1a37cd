/*
 * WebSocket (RFC 6455) as far as a held connection needs it: messages of one frame, pings, and the end. The reader accepts
 * any bytes, with their number.
 */
#ifndef WEBSOCKET_H
#define WEBSOCKET_H

#include <stddef.h>

#include "buf.h"

enum ws_kind { WS_TEXT = 1, WS_BINARY = 2, WS_CLOSE = 8, WS_PING = 9, WS_PONG = 10 };

struct ws_frame {
  int kind;
  size_t head, len; /* bytes before the payload, and of it */
  const char *mask; /* what a client's payload is masked with; NULL: nothing */
};

/*
 * Reads a frame: returns 1 if it is complete, 0 if more must arrive, -1 if it is none of these: a part of a message, one
 * with extensions, or one of 64 KiB and more.
 */
int ws_frame(const char *data, size_t len, struct ws_frame *out);

/* Adds the payload of a complete frame at `data`, without its mask. */
void ws_payload(struct buf *out, const char *data, const struct ws_frame *f);

/* Adds a server's frame, which is not masked, with less than 64 KiB. */
void ws_add(struct buf *out, enum ws_kind kind, const char *data, size_t len);

#endif
