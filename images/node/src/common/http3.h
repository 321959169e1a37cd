/*
 * One HTTP/3 connection (RFC 9114), made by libcurl as with `curl --http3-only`. Requests and responses are written as in
 * HTTP/1.1, so that the callers need no other parser.
 *
 * This is Debian's build with ngtcp2. The build with OpenSSL's QUIC, which the curl command uses, leaves about one request in
 * a few hundred without a response (docs/known-behaviour/protocol-behaviour.md).
 *
 * libcurl takes twenty times as long to load as a static program takes to start. Each client is therefore built twice:
 * statically with no-http3.c, and dynamically with http3.c, as NAME-http3.
 */
#ifndef HTTP3_H
#define HTTP3_H

#include <stddef.h>
#include <sys/types.h>

struct http3;

/* Call this before any output. In a static build, it replaces the process with the dynamic one. */
void http3_require(char **argv);

/* `fd` is a UDP socket that is connected before the first request. The caller closes it, after http3_close. */
struct http3 *http3_open(int fd);

/* Starts a request without a body. `head` must be complete. Returns `len`, or -1 and sets errno. */
ssize_t http3_send(struct http3 *h, const char *head, size_t len);

/* Like recv(2). Fails with EAGAIN until the whole response has arrived. A connection that has ended is never replaced. */
ssize_t http3_recv(struct http3 *h, void *data, size_t len);

/* Returns when http3_recv must be called even without input, so that QUIC can retransmit. -1 between requests. */
long http3_timeout_ms(struct http3 *h);

void http3_close(struct http3 *h);

#endif
