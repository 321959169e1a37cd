#define _GNU_SOURCE
#include "session.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../common/option.h"
#include "rules.h"
#include "tls.h"

#define DOWNLOAD_PART_BYTES 16384

/* Returns the size of the input's first line with its end, or 0 if that has not arrived. */
static size_t measure_line(const struct session *s) {
  const char *end = s->in.len > 0 ? memchr(s->in.data, '\n', s->in.len) : NULL;
  return end ? (size_t)(end - s->in.data) + 1 : 0;
}

/* Sections 2.1 and 2.2 of HAProxy's proxy-protocol.txt. */
static int read_proxy_v1(struct session *s) {
  size_t len = measure_line(s);
  char address[INET6_ADDRSTRLEN], port[6];
  if (len == 0) return 0;
  s->in.data[len - 1] = 0;
  if (sscanf(s->in.data, "PROXY TCP%*c %45[0-9a-fA-F:.] %*s %5[0-9]", address, port) == 2)
    snprintf(s->proxy, sizeof s->proxy, strchr(address, ':') ? "[%s]:%s" : "%s:%s", address, port);
  buf_drop(&s->in, len);
  return 1;
}

static int read_proxy_v2(struct session *s) {
  const unsigned char *header = (unsigned char *)s->in.data, *source = header + 16;
  size_t len = (size_t)header[14] << 8 | header[15], size = header[13] == 0x11 ? 4 : header[13] == 0x21 ? 16 : 0;
  if (s->in.len < 16 + len) return 0;
  if (header[12] == 0x21 && size > 0 && len >= 2 * size + 4) {
    struct in6_addr address = map_ipv4(source);
    in_port_t port;
    if (size == 16) memcpy(&address, source, 16);
    memcpy(&port, source + 2 * size, 2);
    format_endpoint(&address, port, s->proxy);
  }
  buf_drop(&s->in, 16 + len);
  return 1;
}

static int start_tls(struct session *s) {
  if (s->tls) return s->is_closing = 1;
  const struct rule *name = find_rule(s, RULE_NAME);
  s->tls = tls_open(name ? name->args[0].data : NULL);
  s->tls->in = s->in;
  s->in = (struct buf){0};
  return 1;
}

/* HAProxy's ssl-hello-chk offers SSL 3.0, and accepts the alert protocol_version. Mbed TLS would send nothing. */
static int refuse_ssl3(struct session *s) {
  buf_add(&s->out, "\25\3\0\0\2\2\106", 7);
  return s->is_closing = 1;
}

/* Stores a line of a mail (RFC 5321 section 4.1.1.4). */
static int read_mail(struct session *s) {
  size_t len = measure_line(s);
  if (len == 0) return 0;
  const struct rule *mailbox = find_rule(s, RULE_MAILBOX);
  if (*s->in.data == '.' && len <= 3) {
    s->state = DIALOGUE;
    buf_print(&s->out, "250 OK\r\n");
  } else if (mailbox) {
    int fd = open(mailbox->args[0].data, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
    if (fd < 0 || write(fd, s->in.data, len) < 0) perror(mailbox->args[0].data);
    if (fd >= 0) close(fd);
  }
  buf_drop(&s->in, len);
  return 1;
}

static int start_mail(struct session *s) {
  s->state = MAIL;
  return 1;
}

static int end_session(struct session *s) { return s->is_closing = 1; }

#define BYTES(text) {text, sizeof text - 1}

/*
 * How the input of each protocol begins. `?` matches any byte. An entry with a reply is a step of a dialogue: it consumes a
 * line if it begins with a letter, and otherwise all input. The replies pass the checks in HAProxy's src/tcpcheck.c.
 */
static const struct signature {
  struct {
    const char *data;
    size_t len;
  } start, reply;
  int (*handle)(struct session *);
} signatures[] = {
    {BYTES("PROXY "), .handle = read_proxy_v1},
    {BYTES("\r\n\r\n\0\r\nQUIT\n????"), .handle = read_proxy_v2},
    {BYTES("\26\3???\1???\3\0"), .handle = refuse_ssl3},
    {BYTES("\26\3???\1"), .handle = start_tls},
    {BYTES("PRI * HTTP/2.0\r\n"), .handle = handle_http2},
    {BYTES("\1\1"), .handle = handle_fastcgi},
    {BYTES("\1\11"), .handle = handle_fastcgi},
    /* PostgreSQL: SSLRequest, and StartupMessage. */
    {BYTES("\0\0\0\10\4\322\26"), .reply = BYTES("N")},
    {BYTES("\0\0??\0\3\0"), .reply = BYTES("R\0\0\0\10\0\0\0\0Z\0\0\0\5I")},
    /* MySQL: the response to the greeting. */
    {BYTES("?\0\0\1"), .reply = BYTES("\7\0\0\2\0\0\0\2\0\0\0")},
    /* LDAP: an anonymous BindRequest. */
    {BYTES("\60?\2\1\1\140"), .reply = BYTES("\60\14\2\1\1\141\7\12\1\0\4\0\4\0")},
    /* SPOP: HAPROXY-HELLO. */
    {BYTES("\0\0??\1\0\0\0\1\0\0"), .reply = BYTES("\0\0\0\66\145\0\0\0\1\0\0\7version\10\0032.0\16max-frame-size\3\374\360\6\14capabilities\10\0")},
    {BYTES("*1\r\n$4\r\nPING\r\n"), .reply = BYTES("+PONG\r\n")},
    {BYTES("PING\r"), .reply = BYTES("+PONG\r\n")},
    {BYTES("EHLO"), .reply = BYTES("250 lvslab\r\n")},
    {BYTES("HELO"), .reply = BYTES("250 lvslab\r\n")},
    {BYTES("LHLO"), .reply = BYTES("250 lvslab\r\n")},
    {BYTES("MAIL FROM:"), .reply = BYTES("250 OK\r\n")},
    {BYTES("RCPT TO:"), .reply = BYTES("250 OK\r\n")},
    {BYTES("RSET"), .reply = BYTES("250 OK\r\n")},
    {BYTES("NOOP"), .reply = BYTES("250 OK\r\n")},
    {BYTES("DATA"), BYTES("354 Continue\r\n"), start_mail},
    {BYTES("QUIT"), BYTES("221 Bye\r\n"), end_session},
    {BYTES("???\0?\0"), .handle = handle_uwsgi},
    {BYTES("??:CONTENT_LENGTH\0"), .handle = handle_scgi},
    {BYTES("???:CONTENT_LENGTH\0"), .handle = handle_scgi},
    {BYTES("????:CONTENT_LENGTH\0"), .handle = handle_scgi},
    {BYTES("?????:CONTENT_LENGTH\0"), .handle = handle_scgi},
};

enum match { DIFFERS, MAY_MATCH, MATCHES };

static enum match match_input(const struct buf *in, const char *start, size_t len, int has_wildcards) {
  for (size_t i = 0; i < len; i++) {
    if (i == in->len) return MAY_MATCH;
    if (in->data[i] != start[i] && !(has_wildcards && start[i] == '?')) return DIFFERS;
  }
  return MATCHES;
}

static void add_reply(struct session *s, const char *data, size_t len) {
  session_greet(s);
  s->state = DIALOGUE;
  buf_add(&s->out, data, len);
}

/* Responds according to the rules of the port. Several checks may expect different texts after the same request. */
static enum match follow_rules(struct session *s) {
  enum match best = DIFFERS;
  for (const struct rule *r = NULL; (r = next_rule(s, r));) {
    enum match match = r->kind == RULE_REPLY ? match_input(&s->in, r->args[0].data, r->args[0].len, 0) : DIFFERS;
    if (match == MATCHES) add_reply(s, r->args[1].data, r->args[1].len);
    if (match == MATCHES && r->args[2].len > 0) s->is_closing = 1;
    if (match > best) best = match;
  }
  if (best == MATCHES) s->in.len = 0;
  return best;
}

static int detect_protocol(struct session *s) {
  enum match best = follow_rules(s);
  if (best != DIFFERS) return best == MATCHES;
  for (const struct signature *p = signatures; p < signatures + sizeof signatures / sizeof *signatures; p++) {
    enum match match = s->state == DETECTING || p->reply.data ? match_input(&s->in, p->start.data, p->start.len, 1) : DIFFERS;
    if (match == DIFFERS) continue;
    if (match == MAY_MATCH) return 0;
    if (!p->reply.data) return p->handle(s);
    size_t len = isalpha((unsigned char)*p->start.data) ? measure_line(s) : s->in.len;
    if (len == 0) return 0;
    add_reply(s, p->reply.data, p->reply.len);
    buf_drop(&s->in, len);
    return p->handle ? p->handle(s) : 1;
  }
  if (s->state == DETECTING) return handle_http(s);
  /* The rest of a request of which a rule has only the beginning, or a client's farewell. */
  s->in.len = 0;
  return 1;
}

/* Discards part of a request's body, which may be chunked (RFC 9112 section 7.1). */
static int skip_body(struct session *s) {
  size_t len = s->body == 0 ? measure_line(s) : s->body < (long long)s->in.len ? (size_t)s->body : s->in.len;
  if (len == 0) return 0;
  if (s->body > 0) {
    s->body -= (long long)len;
  } else if (s->chunks == TRAILERS) {
    if (len <= 2) s->chunks = NO_CHUNKS;
  } else {
    s->in.data[len - 1] = 0;
    unsigned size = (unsigned)strtoul(s->in.data, NULL, 16);
    if (size > 0) s->body = size + 2LL;
    else s->chunks = TRAILERS;
  }
  buf_drop(&s->in, len);
  return 1;
}

static void abort_session(struct session *s) {
  s->is_closing = 1;
  s->body = s->download = 0;
  s->chunks = NO_CHUNKS;
}

static void handle_input(struct session *s) {
  static int (*const handlers[])(struct session *) = {
      [DETECTING] = detect_protocol, [HTTP] = handle_http, [WEBSOCKET] = handle_websocket, [HTTP2] = handle_http2,
      [FASTCGI] = handle_fastcgi, [DIALOGUE] = detect_protocol, [MAIL] = read_mail};
  static const char part[DOWNLOAD_PART_BYTES];
  if (s->out.len == 0 && s->download > 0) {
    buf_add(&s->out, part, s->download < DOWNLOAD_PART_BYTES ? (size_t)s->download : sizeof part);
    s->download -= (long long)s->out.len;
  }
  while (s->out.len == 0 && s->in.len > 0 && !session_is_over(s)) {
    if (s->body > 0 || s->chunks ? skip_body(s) : handlers[s->state](s)) continue;
    if (s->in.len > HEAD_MAX) abort_session(s);
    return;
  }
}

void session_receive(struct session *s, const char *data, size_t len) { buf_add(s->tls ? &s->tls->in : &s->in, data, len); }

struct buf *session_output(struct session *s) {
  if (!s->tls) handle_input(s);
  if (!s->tls) return &s->out;
  if (s->tls->out.len > 0) return &s->tls->out;
  int has_ended = tls_read(s->tls, &s->in) < 0;
  handle_input(s);
  if (has_ended) abort_session(s);
  tls_write(s->tls, &s->out, session_is_over(s));
  return &s->tls->out;
}

/* A socket that is closed with unread input sends a reset, which can destroy the response. */
int session_is_over(const struct session *s) { return s->is_closing && s->body == 0 && s->download == 0 && !s->chunks; }

int session_is_silent(const struct session *s) {
  return s->state == DETECTING && !s->has_greeted && s->in.len == 0 && (!s->tls || mbedtls_ssl_is_handshake_over(&s->tls->ssl));
}

void session_greet(struct session *s) {
  const struct rule *greeting = s->has_greeted ? NULL : find_rule(s, RULE_GREETING);
  if (greeting) buf_add(&s->out, greeting->args[0].data, greeting->args[0].len);
  s->has_greeted = 1;
}

void session_free(struct session *s) {
  free_http2(s);
  tls_free(s->tls);
  buf_free(&s->in);
  buf_free(&s->out);
  buf_free(&s->variables);
}
