/*
 * A plain, TLS or HTTP/3 stream over a non-blocking socket. The server's certificate is not verified, because only the
 * response matters.
 */
#ifndef STREAM_H
#define STREAM_H

#include <stddef.h>
#include <sys/socket.h>
#include <sys/types.h>

struct http3;
struct mbedtls_ssl_context;

enum stream_kind { STREAM_PLAIN, STREAM_TLS, STREAM_HTTP3 };

struct stream {
  int fd;
  struct mbedtls_ssl_context *tls; /* NULL without TLS over TCP */
  struct http3 *http3;             /* NULL without HTTP/3 */
  short poll_events;               /* what poll(2) must wait for after EAGAIN */
  int ended;                       /* the peer has finished sending */
};

/*
 * Like a non-blocking connect(2), but bundles the first message with COOKIE ECHO (RFC 9260 section 5.1). If it followed
 * the handshake, it could arrive during the server's accept(2), where Linux can drop it
 * (docs/reference/known-behaviour.md). Always returns -1, with errno EINPROGRESS if the handshake has started.
 */
int sctp_connect_with_data(int fd, const struct sockaddr_storage *to, socklen_t to_len, const void *data, size_t len);

/*
 * Wraps a socket in a stream. With TLS, a name in `authority` (HOST or HOST:PORT) is sent as the server name (RFC 6066
 * section 3), and `has_certificate` offers the lab's certificate. Returns 0, or -1 if memory is unavailable.
 */
int stream_open(struct stream *s, int fd, enum stream_kind kind, int has_certificate, const char *authority);

/* Like send(2) and recv(2), without SIGPIPE. The first call starts the TLS handshake. TLS errors set EPROTO. */
ssize_t stream_send(struct stream *s, const void *data, size_t len);
ssize_t stream_recv(struct stream *s, void *data, size_t len);

/* Returns when stream_recv must be called even without input, or -1 for never. */
long stream_timeout_ms(const struct stream *s);

/* Sends a TLS close_notify if needed, and closes the socket. */
void stream_close(struct stream *s);

/* Names the reason for a failed request in a word or two. */
const char *describe_errno(int error);

#endif
