/* How a server agrees to change a connection to WebSocket (RFC 6455 §4.2.2). */
#ifndef HANDSHAKE_H
#define HANDSHAKE_H

#include <stddef.h>

/* Length of the value that answers a client's key. */
#define WS_ACCEPT 28

/* Writes that value, with its NUL; returns 0, or -1 for a key that cannot be one. */
int ws_accept(const char *key, size_t len, char out[WS_ACCEPT + 1]);

#endif
