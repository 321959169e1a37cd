/*
 * The server side of TLS 1.2 and 1.3, between buffers. It presents the lab's certificate, or one that this has signed for
 * the name that the client asks for.
 */
#ifndef TLS_H
#define TLS_H

#include <mbedtls/ssl.h>

#include "../common/buf.h"

struct tls {
  mbedtls_ssl_context ssl;
  struct buf in, out; /* encrypted */
  const char *default_name;
  int is_closed;
};

/* `default_name` is certified if the client asks for none. It may be NULL. */
struct tls *tls_open(const char *default_name);

/* Decrypts `in`, continuing the handshake if necessary. Returns -1 after an error or the client's closure alert. */
int tls_read(struct tls *t, struct buf *plain);

/* Moves all of `plain` to `out`. With `is_last`, adds a closure alert. */
void tls_write(struct tls *t, struct buf *plain, int is_last);

void tls_free(struct tls *t);

#endif
