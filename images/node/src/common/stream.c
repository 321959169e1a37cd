#include "stream.h"

#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "http3.h"
#include "tls-config.h"

static int socket_send(void *fd, const unsigned char *data, size_t len) {
  ssize_t n = send(*(int *)fd, data, len < INT_MAX ? len : INT_MAX, MSG_NOSIGNAL);
  if (n >= 0) return (int)n;
  return errno == EAGAIN || errno == EINTR ? MBEDTLS_ERR_SSL_WANT_WRITE : MBEDTLS_ERR_SSL_INTERNAL_ERROR;
}

static int socket_recv(void *fd, unsigned char *data, size_t len) {
  ssize_t n = recv(*(int *)fd, data, len < INT_MAX ? len : INT_MAX, 0);
  if (n >= 0) return (int)n;
  return errno == EAGAIN || errno == EINTR ? MBEDTLS_ERR_SSL_WANT_READ : MBEDTLS_ERR_SSL_INTERNAL_ERROR;
}

static const mbedtls_ssl_config *get_tls_config(int has_certificate) {
  static mbedtls_ssl_config configs[2];
  static int is_ready[2];
  if (!is_ready[has_certificate]) init_tls_config(&configs[has_certificate], MBEDTLS_SSL_IS_CLIENT, has_certificate);
  is_ready[has_certificate] = 1;
  return &configs[has_certificate];
}

const char *describe_errno(int error) {
  switch (error) {
    case ECONNREFUSED: return "refused";
    case ECONNRESET: case EPIPE: return "reset";
    case EHOSTUNREACH: case ENETUNREACH: return "unreachable";
    case ETIMEDOUT: return "timeout";
    case ECONNABORTED: return "connection aborted";
    case EPROTO: return "TLS error";
    default: return "error";
  }
}

int sctp_connect_with_data(int fd, const struct sockaddr_storage *to, socklen_t to_len, const void *data, size_t len) {
  if (sendto(fd, data, len, MSG_NOSIGNAL, (const struct sockaddr *)to, to_len) >= 0) errno = EINPROGRESS;
  return -1;
}

int stream_open(struct stream *s, int fd, enum stream_kind kind, int has_certificate, const char *authority) {
  int on = 1;
  *s = (struct stream){.fd = fd, .poll_events = POLLIN};
  if (kind == STREAM_HTTP3) s->http3 = http3_open(fd);
  if (kind != STREAM_TLS) return 0;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  const mbedtls_ssl_config *config = get_tls_config(has_certificate);
  s->tls = malloc(sizeof *s->tls);
  if (!s->tls) return -1;
  mbedtls_ssl_init(s->tls);
  char name[256];
  snprintf(name, sizeof name, "%.*s", (int)strcspn(authority, ":"), authority);
  int is_address = name[0] == '[' || name[strspn(name, "0123456789.")] == 0;
  if (mbedtls_ssl_setup(s->tls, config) != 0 || mbedtls_ssl_set_hostname(s->tls, is_address ? NULL : name) != 0) {
    mbedtls_ssl_free(s->tls);
    free(s->tls);
    s->tls = NULL;
    return -1;
  }
  return 0;
}

/*
 * Corks or uncorks the socket. One TLS call makes several small writes. If they were separate segments, a slow peer
 * would trigger a retransmission of the last one (RFC 8985, tail loss probe).
 */
static void set_cork(const struct stream *s, int on) {
  setsockopt(s->fd, IPPROTO_TCP, TCP_CORK, &on, sizeof on);
}

/* Uncorks the socket and converts an Mbed TLS result to send(2)/recv(2) conventions. */
static ssize_t finish_tls_call(struct stream *s, int result) {
  int error = errno;
  set_cork(s, 0);
  errno = error;
  if (result >= 0) return result;
  if (result == MBEDTLS_ERR_SSL_PEER_CLOSE_NOTIFY || result == MBEDTLS_ERR_SSL_CONN_EOF) return 0;
  if (result == MBEDTLS_ERR_SSL_WANT_READ || result == MBEDTLS_ERR_SSL_WANT_WRITE) {
    s->poll_events = result == MBEDTLS_ERR_SSL_WANT_READ ? POLLIN : POLLOUT;
    errno = EAGAIN;
  } else if (result != MBEDTLS_ERR_SSL_INTERNAL_ERROR || errno == 0) {
    errno = EPROTO;
  }
  return -1;
}

/* Rebinds the I/O callbacks, because the struct may have moved since the last call. */
static mbedtls_ssl_context *begin_tls_call(struct stream *s) {
  mbedtls_ssl_set_bio(s->tls, &s->fd, socket_send, socket_recv, NULL);
  set_cork(s, 1);
  return s->tls;
}

ssize_t stream_send(struct stream *s, const void *data, size_t len) {
  if (s->http3) return http3_send(s->http3, data, len);
  s->poll_events = POLLOUT;
  return s->tls ? finish_tls_call(s, mbedtls_ssl_write(begin_tls_call(s), data, len)) : send(s->fd, data, len, MSG_NOSIGNAL);
}

ssize_t stream_recv(struct stream *s, void *data, size_t len) {
  s->poll_events = POLLIN;
  if (s->http3) return http3_recv(s->http3, data, len);
  ssize_t n = s->tls ? finish_tls_call(s, mbedtls_ssl_read(begin_tls_call(s), data, len)) : recv(s->fd, data, len, 0);
  if (n == 0) s->ended = 1;
  return n;
}

long stream_timeout_ms(const struct stream *s) {
  return s->http3 ? http3_timeout_ms(s->http3) : -1;
}

void stream_close(struct stream *s) {
  if (s->http3) http3_close(s->http3);
  if (s->tls) {
    /* A peer that has already closed would respond with a reset. */
    if (!s->ended) mbedtls_ssl_close_notify(begin_tls_call(s));
    mbedtls_ssl_free(s->tls);
    free(s->tls);
  }
  close(s->fd);
  *s = (struct stream){.fd = -1};
}
