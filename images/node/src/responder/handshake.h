/* The server side of the WebSocket handshake (RFC 6455 §4.2.2). */
#ifndef HANDSHAKE_H
#define HANDSHAKE_H

#include <stddef.h>

/* Length of the Sec-WebSocket-Accept value. */
#define WS_ACCEPT 28

/* Writes the NUL-terminated accept value. Returns 0, or -1 if the key is invalid. */
int ws_accept(const char *key, size_t len, char out[WS_ACCEPT + 1]);

#endif
