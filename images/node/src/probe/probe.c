/*
 * Usage: probe (MODE ADDRESS PORT HOST REQUEST STATUS TEXT [OPTION]...)...
 *
 * Sends requests to services continuously, as directed by lines on stdin, until stdin ends. See `modes` for MODE. HOST is
 * the Host header. REQUEST is the path for HTTP, the name for DNS, or else any message to send. A response must have this
 * STATUS, or any below 500 for 0, and must include TEXT. See common/request-options.h for OPTION.
 *
 * TARGET is the index of a service among the arguments:
 *   rate TARGET INTERVAL_MS CONNECT_MS TIMEOUT_MS   opens a connection for one request at this interval; 0 pauses the
 *                                                   target. The timeouts are for the handshake and the whole request
 *   hold TARGET ACTIVE IDLE   opens long-lived connections until there are this many. Active ones keep sending
 *                             requests. Idle ones send only one
 *   add TARGET [SOURCE]       opens one more active connection, from this address
 *   drop TARGET PORT          closes the held connection with this source port
 *   wake TARGET               sends a request on each held connection that has none open
 *   expire TARGET MS          ends the streams, and the held connections that have waited this long for a response
 *   release TARGET            closes all held connections
 *   sync N                    prints {"synced":N} once the new connections and datagrams so far have been reported
 *
 * Each request is printed as a JSON line, with wall-clock times in microseconds to match packet captures:
 *   {"target":0,"kind":"new","n":1,"at":..,"end":..,"lag":..,"port":..,"ok":true,"status":200,"server":"rs1","digest":1}
 *   {"target":0,"kind":"held","n":0,"at":..,"end":..,"lag":0,"port":..,"ok":false,"why":"timeout"}
 * "n" numbers a target's new connections, which may finish out of order, or its held ones. "lag" is how far behind
 * schedule the request started. A held connection is never reopened. Its last response has "why":"finished" if the
 * server announced that it would close the connection.
 *
 * Over UDP, each new request uses a new source port. Except with HTTP/3, in place of each held connection there is a
 * stream of numbered datagrams from one port, of kind "stream". Duplicate responses to them are reported as "again".
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "../common/address.h"
#include "../common/buf.h"
#include "../common/die.h"
#include "../common/dns.h"
#include "../common/http3.h"
#include "../common/numbers.h"
#include "../common/ports.h"
#include "../common/request-options.h"
#include "../common/response.h"
#include "../common/stream.h"
#include "../common/websocket.h"

#define TARGET_ARGS 7
#define MAX_CONNECTIONS 8192
#define MAX_STREAM 1024
#define MAX_FLOWS 1024
#define MAX_RESPONSE (64 << 20)
/* The interval of requests on an active held connection, but at least two intervals of the new connections. */
#define HELD_INTERVAL_US 200000
/* In virtual time, output is collected for this long, unless it may be the response to a command. */
#define FLUSH_INTERVAL_US 250000
#define COMMAND_WINDOW_US 20000
/* The example key from RFC 6455 section 1.3 and its accept value. */
#define KEY "dGhlIHNhbXBsZSBub25jZQ=="
#define ACCEPTED "\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"
/* RFC 2389. Before a login, vsftpd counts NOOP as an error, and closes the connection after ten. */
#define FTP_COMMAND "FEAT\r\n"
#define WEBSOCKET_MESSAGE "\x81\x81\0\0\0\0?"

/* Not a failure, unlike the other reasons. */
static const char FINISHED[] = "finished";

enum kind { NEW, HELD, IDLE, STREAM, DUPLICATE };
static const char *const kinds[] = {"new", "held", "idle", "stream", "again"};

static const struct mode {
  const char *name;
  enum { HTTP, RAW, DNS, CONNECT } protocol;
  enum { HOLD_REQUESTS, HOLD_WEBSOCKET, HOLD_DOWNLOAD, HOLD_FTP } holding;
  enum stream_kind stream;
  int udp, sctp, one_way;
} modes[] = {
    {.name = "http"},
    {.name = "https", .stream = STREAM_TLS},
    {.name = "http3", .stream = STREAM_HTTP3, .udp = 1},
    {.name = "websocket", .holding = HOLD_WEBSOCKET},
    {.name = "download", .holding = HOLD_DOWNLOAD}, /* an active connection receives an endless response */
    {.name = "sctp", .sctp = 1},
    {.name = "raw", .protocol = RAW}, /* the server's first bytes are the response */
    {.name = "ftp", .protocol = RAW, .holding = HOLD_FTP}, /* after the greeting, a held connection sends commands */
    {.name = "connect", .protocol = CONNECT},
    {.name = "udp", .protocol = RAW, .udp = 1},
    {.name = "syslog", .protocol = RAW, .udp = 1, .one_way = 1}, /* printed with "why":"unconfirmed" */
    {.name = "dns-udp", .protocol = DNS, .udp = 1},
    {.name = "dns-tcp", .protocol = DNS},
};

/* A datagram of a stream, indexed by its number modulo MAX_STREAM. */
struct datagram {
  enum { FREE, SENT, RECEIVED, LOST } state;
  long long n, start_us, lag_us;
};

static struct target {
  const struct mode *mode;
  struct sockaddr_storage address;
  socklen_t address_len;
  const char *host, *text, *name;
  int status;
  struct request_options options;
  struct buf request, keep_alive_request, held_request;
  long long interval_us, connect_us, timeout_us, next_us;
  long long new_count, held_count;
} *targets;
static int target_count;

/* A stream of datagrams from one port. */
static struct flow {
  struct target *target; /* NULL if the slot is free */
  int fd, port, is_streaming;
  long long sent_count, reported_count;
  struct datagram *datagrams;
} flows[MAX_FLOWS];
static int used_flows;

static struct connection {
  struct stream conn; /* fd is -1 if the slot is free */
  struct target *target;
  enum kind kind;
  /* RESTING: a held connection between requests. CLOSING: a new one that was reported, until the server closes it. */
  enum { CONNECTING, SENDING, RECEIVING, RESTING, CLOSING } state;
  int port;
  int upgraded; /* it has become a WebSocket, started its download or received its FTP greeting */
  struct response_summary greeting; /* with FTP, it stands for every reply, because only it names the server */
  long long n, start_us, lag_us;
  long long last_turn; /* the target's count of new connections when this one last had its turn, or 0 */
  struct buf response;
} connections[MAX_CONNECTIONS];
static int used_slots; /* connections beyond these have never been opened */

static long long read_clock_us(clockid_t clock) {
  struct timespec t;
  clock_gettime(clock, &t);
  return t.tv_sec * 1000000LL + t.tv_nsec / 1000;
}

/*
 * In virtual time, every system call is expensive, but work takes almost no time and nothing sets the date. One reading then
 * serves for both clocks until the next wait.
 */
static int is_virtual;
static long long woken_us;

static long long wall_us(void) { return is_virtual ? woken_us : read_clock_us(CLOCK_REALTIME); }
static long long mono_us(void) { return is_virtual ? woken_us : read_clock_us(CLOCK_MONOTONIC); }

/* Prints a request. It has failed if there is a `reason` or an unacceptable `response`. Returns whether it succeeded. */
static int print_sample(const struct target *t, enum kind kind, long long n, long long start_us, long long lag_us, int port, const char *reason, const struct response_summary *response) {
  if (response && (t->status ? response->status != t->status : response->status >= 500)) reason = "status";
  else if (response && !response->has_text) reason = "content";
  printf("{\"target\":%td,\"kind\":\"%s\",\"n\":%lld,\"at\":%lld,\"end\":%lld,\"lag\":%lld,\"port\":%d,\"ok\":%s", t - targets, kinds[kind], n, start_us, wall_us(), lag_us, port, reason && reason != FINISHED ? "false" : "true");
  if (response) printf(",\"status\":%d,\"server\":\"%s\",\"digest\":%u", response->status, response->server, response->digest);
  if (reason) printf(",\"why\":\"%s\"", reason);
  else if ((kind == HELD || kind == IDLE) && response && response->closes) fputs(",\"why\":\"finished\"", stdout);
  puts("}");
  return !reason;
}

static int report(const struct connection *c, const char *reason, const struct response_summary *response) {
  return print_sample(c->target, c->kind, c->n, c->start_us, c->lag_us, c->port, reason, response);
}

static void close_connection(struct connection *c) {
  stream_close(&c->conn);
  buf_free(&c->response);
}

static void end_connection(struct connection *c, const char *reason) {
  /* A connection that breaks between requests does so now, not at the time of its last request. */
  if (c->state == RESTING) c->start_us = wall_us();
  if (c->state != CLOSING) report(c, reason, NULL);
  close_connection(c);
}

static int open_socket(const struct target *t, enum kind kind, const char *source, int *port) {
  int one = 1, fd = socket(t->address.ss_family, (t->mode->udp ? SOCK_DGRAM : SOCK_STREAM) | SOCK_NONBLOCK | SOCK_CLOEXEC, t->mode->sctp ? IPPROTO_SCTP : 0);
  struct sockaddr_storage local = {.ss_family = t->address.ss_family};
  if (*source && parse_address(source, 0, &local, &(socklen_t){0}) < 0) die("invalid source address \"%s\"", source);
  if (fd < 0 || bind_next_port(fd, &local, t->address_len) < 0) die("cannot open a socket: %s", strerror(errno));
  if (!t->mode->udp && !t->mode->sctp && kind != NEW) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  *port = ntohs(((struct sockaddr_in *)&local)->sin_port);
  return fd;
}

static int connect_target(int fd, const struct target *t) { return connect(fd, (const struct sockaddr *)&t->address, t->address_len); }

static const struct buf *get_request(const struct connection *c) {
  static const struct buf message = {WEBSOCKET_MESSAGE, sizeof WEBSOCKET_MESSAGE - 1, 0};
  static const struct buf command = {FTP_COMMAND, sizeof FTP_COMMAND - 1, 0};
  if (c->kind == NEW) return &c->target->request;
  if (c->upgraded) return c->target->mode->holding == HOLD_FTP ? &command : &message;
  /* A download is never idle. */
  return c->kind == IDLE && c->target->mode->holding == HOLD_DOWNLOAD ? &c->target->keep_alive_request : &c->target->held_request;
}

/* Sends a one-way syslog message (RFC 5424). */
static void send_line(int fd, enum kind kind, long long start_us) {
  char text[96];
  int size = snprintf(text, sizeof text, "<134>1 - - lvslab %d - - %s %lld", getpid(), kinds[kind], start_us);
  send(fd, text, (size_t)size, MSG_NOSIGNAL);
}

static void open_connection(struct target *t, enum kind kind, long long lag_us, const char *source) {
  struct connection *c = connections;
  while (c < connections + used_slots && c->conn.fd >= 0) c++;
  if (c == connections + used_slots && ++used_slots > MAX_CONNECTIONS) die("more than %d connections are open", MAX_CONNECTIONS);
  *c = (struct connection){.target = t, .kind = kind, .n = kind == NEW ? ++t->new_count : t->held_count++, .start_us = wall_us(), .lag_us = lag_us};
  int fd = open_socket(t, kind, source, &c->port);
  if (stream_open(&c->conn, fd, t->mode->stream, t->options.has_certificate, t->host) < 0) die("out of memory");
  c->conn.poll_events = POLLOUT;
  int result = t->mode->sctp ? sctp_connect_with_data(fd, &t->address, t->address_len, get_request(c)->data, get_request(c)->len) : connect_target(fd, t);
  if (result < 0 && errno != EINPROGRESS) {
    end_connection(c, describe_errno(errno));
  } else if (t->mode->one_way) {
    send_line(fd, kind, c->start_us);
    end_connection(c, "unconfirmed");
  } else if (is_virtual && t->mode->protocol == HTTP && t->mode->stream == STREAM_PLAIN && !t->mode->sctp && !t->options.sends_proxy_header) {
    /* Within one kernel, the handshake is usually over by now. */
    if (stream_send(&c->conn, get_request(c)->data, get_request(c)->len) >= 0) c->state = RECEIVING;
    else if (errno != EAGAIN) end_connection(c, describe_errno(errno));
  }
}

static void send_request(struct connection *c) {
  const struct buf *request = get_request(c);
  if (c->state == RESTING) c->start_us = wall_us();
  c->state = SENDING;
  if (request->len == 0 || stream_send(&c->conn, request->data, request->len) >= 0) c->state = RECEIVING;
  else if (errno != EAGAIN) end_connection(c, describe_errno(errno));
}

/* Parses an FTP reply, whose last line begins with its code and a space (RFC 959 section 4.2). Returns like parse_response. */
static int parse_ftp_reply(struct connection *c, struct response_summary *out) {
  const char *data = c->response.data, *end = data + c->response.len - 1;
  if (*end != '\n') return 0;
  const char *previous_end = memrchr(data, '\n', (size_t)(end - data)), *line = previous_end ? previous_end + 1 : data;
  if (end - line < 4 || memcmp(line, data, 3) != 0 || line[3] != ' ') return 0;
  int is_greeting = !c->upgraded;
  if (is_greeting) summarize_raw_response(data, c->response.len, "", &c->greeting);
  *out = c->greeting;
  out->closes = 0;
  c->upgraded = 1;
  /* 421 says that the service is not available. */
  return (is_greeting ? memcmp(data, "220", 3) == 0 : memcmp(data, "421", 3) != 0) ? 1 : -1;
}

/* Parses what a connection has received. Returns more than 0 for a complete response, 0 if more is needed, -1 if it is invalid. */
static int parse_response(struct connection *c, int ended, struct response_summary *out) {
  const struct target *t = c->target;
  char *data = c->response.data;
  size_t len = c->response.len;
  *out = (struct response_summary){.status = t->status ? t->status : 200, .has_text = 1};
  if (t->mode->holding == HOLD_FTP) return parse_ftp_reply(c, out);
  if (t->mode->protocol == RAW) {
    summarize_raw_response(data, len, t->text, out);
    return 1;
  }
  if (t->mode->protocol == DNS) {
    unsigned short id;
    return dns_answer(data, len, !t->mode->udp, t->text, &id, out);
  }
  if (get_request(c) == &t->request || get_request(c) == &t->keep_alive_request || t->mode->holding == HOLD_REQUESTS)
    return summarize_http_response(data, len, ended, t->text, out);
  struct ws_frame frame;
  struct http_response header;
  int parsed = c->upgraded ? ws_frame(data, len, &frame) : parse_http_response(data, len, &header);
  if (parsed <= 0) return parsed;
  if (c->upgraded) return frame.kind == WS_TEXT ? 1 : -1;
  c->upgraded = t->mode->holding == HOLD_DOWNLOAD ? header.status == 200 : find_after(data, header.head, ACCEPTED) != NULL;
  return c->upgraded ? 1 : -1;
}

static int is_downloading(const struct connection *c) { return c->upgraded && c->target->mode->holding == HOLD_DOWNLOAD; }

/* Reads once. Returns whether there may be more, which TLS can have buffered. `events` is the result of the poll. */
static int receive(struct connection *c, short events) {
  static char part[65536];
  struct response_summary summary;
  ssize_t n = stream_recv(&c->conn, part, sizeof part);
  if (n < 0 && (errno == EAGAIN || errno == EINTR)) return 0;
  /* While its target is paused, an active connection sends nothing, so a server may close it as idle. */
  if (n == 0 && c->kind == HELD && c->state == RESTING && c->target->interval_us == 0) {
    report(c, FINISHED, NULL);
    close_connection(c);
    return 0;
  }
  if (n < 0 || (n == 0 && (c->state != RECEIVING || c->response.len == 0))) {
    end_connection(c, n < 0 ? describe_errno(errno) : "closed");
    return 0;
  }
  if (is_downloading(c) && wall_us() - c->start_us >= HELD_INTERVAL_US) {
    report(c, NULL, NULL);
    c->start_us = wall_us();
  }
  if (c->state != RECEIVING || is_downloading(c)) return 0;
  buf_add(&c->response, part, (size_t)n);
  int parsed = c->response.len > MAX_RESPONSE ? -1 : parse_response(c, n == 0, &summary);
  if (parsed == 0 && n > 0) return c->target->mode->stream != STREAM_PLAIN;
  if (parsed <= 0) {
    end_connection(c, n == 0 ? "closed" : "invalid response");
    return 0;
  }
  int is_accepted = report(c, NULL, &summary);
  buf_free(&c->response);
  /* The server closes first, so that the client sends no reset and keeps no port in TIME-WAIT. */
  int has_ended = n == 0 || (events & POLLRDHUP && !c->conn.tls && n < (ssize_t)sizeof part);
  if (c->kind == NEW && c->target->mode->protocol == HTTP && !c->conn.http3 && !has_ended) c->state = CLOSING;
  else if (c->kind == NEW || !is_accepted || summary.closes) close_connection(c);
  else c->state = is_downloading(c) ? RECEIVING : RESTING;
  return 0;
}

static void advance_connection(struct connection *c, short events) {
  int error = 0;
  socklen_t size = sizeof error;
  if (c->state == CONNECTING && events != POLLOUT) getsockopt(c->conn.fd, SOL_SOCKET, SO_ERROR, &error, &size);
  if (c->state == CONNECTING && !error) send_proxy_header(c->conn.fd, &c->target->options);
  if (error) end_connection(c, describe_errno(error));
  else if (c->target->mode->protocol == CONNECT) end_connection(c, NULL);
  else if (c->state == CONNECTING && c->target->mode->sctp) c->state = RECEIVING;
  else if (c->state <= SENDING) send_request(c);
  else while (receive(c, events)) {}
}

static void open_flow(struct target *t, const char *source) {
  struct flow *f = flows;
  while (f < flows + used_flows && f->target) f++;
  if (f == flows + used_flows && ++used_flows > MAX_FLOWS) die("more than %d flows are open", MAX_FLOWS);
  *f = (struct flow){.target = t, .is_streaming = 1, .datagrams = calloc(MAX_STREAM, sizeof *f->datagrams)};
  if (!f->datagrams) die("out of memory");
  connect_target(f->fd = open_socket(t, STREAM, source, &f->port), t);
}

static void close_flow(struct flow *f) {
  close(f->fd);
  free(f->datagrams);
  *f = (struct flow){.fd = -1};
}

static void send_stream_datagram(struct flow *f, long long lag_us) {
  const struct target *t = f->target;
  char text[DNS_QUERY_MAX];
  long long n = ++f->sent_count, start_us = wall_us();
  if (t->mode->one_way) {
    /* The time identifies the message, and a virtual clock stands still between flows. */
    if (is_virtual) start_us -= f - flows;
    send_line(f->fd, STREAM, start_us);
    print_sample(t, STREAM, n, start_us, lag_us, f->port, "unconfirmed", NULL);
    return;
  }
  f->datagrams[n % MAX_STREAM] = (struct datagram){SENT, n, start_us, lag_us};
  size_t len = t->mode->protocol == DNS ? dns_query(text, t->name, (unsigned short)(n & 0xffff), 0) : (size_t)snprintf(text, sizeof text, "%lld", n);
  /* An error belongs to an earlier datagram: this one is lost if no response arrives. */
  send(f->fd, text, len, MSG_NOSIGNAL);
}

static void receive_stream_response(struct flow *f) {
  const struct target *t = f->target;
  char text[2048];
  struct response_summary summary = {.status = 200, .has_text = 1};
  ssize_t size = recv(f->fd, text, sizeof text, 0);
  int is_dns = t->mode->protocol == DNS;
  unsigned short id = 0;
  if (size <= 0 || (is_dns && dns_answer(text, (size_t)size, 0, t->text, &id, &summary) < 0)) return;
  /* An ID has the last 16 bits of the number. */
  long long n = is_dns ? f->datagrams[id % MAX_STREAM].n : parse_sequence_number(text, (size_t)size);
  struct datagram *d = &f->datagrams[n % MAX_STREAM];
  if (n == 0 || d->n != n || d->state == LOST || (is_dns && (n & 0xffff) != id)) return;
  parse_server_name(text, (size_t)size, summary.server);
  print_sample(t, d->state == SENT ? STREAM : DUPLICATE, n, d->start_us, d->lag_us, f->port, NULL, &summary);
  d->state = RECEIVED;
}

/* Reports the datagrams that have timed out. Returns when the oldest of the others was sent, or LLONG_MAX. */
static long long expire_stream_datagrams(struct flow *f, long long now_us) {
  for (; f->reported_count < f->sent_count; f->reported_count++) {
    struct datagram *d = &f->datagrams[(f->reported_count + 1) % MAX_STREAM];
    if (d->state != SENT) continue;
    if (now_us - d->start_us <= f->target->timeout_us) return d->start_us;
    d->state = LOST;
    print_sample(f->target, STREAM, d->n, d->start_us, d->lag_us, f->port, "timeout", NULL);
  }
  return LLONG_MAX;
}

#define FOR_EACH_FLOW(f, t) \
  for (struct flow *f = flows; f < flows + used_flows; f++) \
    if (f->target == (t))

#define FOR_EACH_HELD(c, t) \
  for (struct connection *c = connections; c < connections + used_slots; c++) \
    if (c->conn.fd >= 0 && c->target == (t) && c->kind != NEW)

/*
 * Held connections take turns, so that their requests are spread over the interval. Half of the turns come early: at a fixed
 * period, a proxy that balances each request in rotation could give a connection the same server every time.
 */
static int has_turn(const struct connection *c) {
  const struct target *t = c->target;
  long long turns = HELD_INTERVAL_US > 2 * t->interval_us ? HELD_INTERVAL_US / t->interval_us : 2;
  if (c->last_turn == 0) return (c->n + t->new_count) % turns == 0;
  return t->new_count - c->last_turn >= turns - random() % 2;
}

static void send_due_requests(struct target *t, long long lag_us) {
  open_connection(t, NEW, lag_us, "");
  FOR_EACH_FLOW(f, t) if (f->is_streaming) send_stream_datagram(f, lag_us);
  FOR_EACH_HELD(c, t) {
    if (c->kind != HELD || c->state != RESTING || !has_turn(c)) continue;
    c->last_turn = t->new_count;
    send_request(c);
  }
  t->next_us = (lag_us > t->interval_us ? mono_us() : t->next_us) + t->interval_us;
}

static void add_held(struct target *t, enum kind kind, const char *source) {
  if (t->mode->protocol == HTTP || t->mode->holding == HOLD_FTP) open_connection(t, kind, 0, source);
  else if (t->mode->udp && kind == HELD) open_flow(t, source);
}

static void hold_connections(struct target *t, long long active, long long idle) {
  FOR_EACH_FLOW(f, t) {
    if (f->is_streaming) active--;
    else close_flow(f);
  }
  FOR_EACH_HELD(c, t) *(c->kind == HELD ? &active : &idle) -= 1;
  while (active-- > 0) add_held(t, HELD, "");
  while (idle-- > 0) add_held(t, IDLE, "");
}

/* The number of the pending `sync` command, or -1, and when it arrived. */
static long long sync_number = -1, sync_us;

static void run_command(const char *line) {
  char name[16];
  long long index, a = 0, b = 0, c = 0;
  if (sscanf(line, "%15s %9lld %9lld %9lld %9lld", name, &index, &a, &b, &c) < 2 || (index | a | b | c) < 0) die("invalid command \"%s\"", line);
  if (strcmp(name, "sync") == 0) {
    sync_number = index, sync_us = wall_us();
    return;
  }
  if (index >= target_count) die("there is no target %lld", index);
  struct target *t = &targets[index];
  if (strcmp(name, "rate") == 0) {
    /* Targets start one after the other. */
    if (t->interval_us != 1000 * a) t->next_us = mono_us() + 1000 * a * index / target_count;
    t->interval_us = 1000 * a, t->connect_us = 1000 * b, t->timeout_us = 1000 * c;
  } else if (strcmp(name, "hold") == 0) {
    hold_connections(t, a, b);
  } else if (strcmp(name, "add") == 0) {
    char source[INET6_ADDRSTRLEN] = "";
    sscanf(line, "%*s %*s %45s", source);
    add_held(t, HELD, source);
  } else if (strcmp(name, "drop") == 0) {
    FOR_EACH_FLOW(f, t) if (f->port == a) f->is_streaming = 0;
    FOR_EACH_HELD(held, t) if (held->port == a) end_connection(held, FINISHED);
  } else if (strcmp(name, "wake") == 0) {
    FOR_EACH_HELD(held, t) if (held->state == RESTING) send_request(held);
  } else if (strcmp(name, "expire") == 0) {
    FOR_EACH_FLOW(f, t) f->is_streaming = 0;
    FOR_EACH_HELD(held, t) if (held->state != RESTING && wall_us() - held->start_us > 1000 * a) end_connection(held, "timeout");
  } else if (strcmp(name, "release") == 0) {
    FOR_EACH_FLOW(f, t) f->is_streaming = 0;
    FOR_EACH_HELD(held, t) close_connection(held);
  } else {
    die("invalid command \"%s\"", line);
  }
}

static void read_commands(void) {
  static struct buf input;
  char part[16384], *end;
  ssize_t n = read(0, part, sizeof part);
  if (n <= 0) exit(0);
  for (buf_add(&input, part, (size_t)n); (end = memchr(input.data, '\n', input.len)); buf_drop(&input, (size_t)(end - input.data) + 1)) {
    *end = 0;
    run_command(input.data);
  }
}

/* Looks up a mode by name. If there is none, lists the valid names and exits. */
static const struct mode *find_mode(const char *name) {
  size_t n = sizeof modes / sizeof *modes;
  for (size_t i = 0; i < n; i++)
    if (strcmp(name, modes[i].name) == 0) return &modes[i];
  fputs("probe: expected", stderr);
  for (size_t i = 0; i < n; i++) fprintf(stderr, "%s %s", i == 0 ? "" : i == n - 1 ? " or" : ",", modes[i].name);
  fprintf(stderr, ", not \"%s\"\n", name);
  exit(2);
}

static void write_http_request(struct buf *out, const char *path, const struct target *t, const char *headers) {
  add_request_head(out, &t->options, path, t->host, -1);
  buf_print(out, "%s\r\n", headers);
}

/* Parses the arguments of the first target, and returns their number. Exits if they are invalid. */
static int parse_target(int argc, char **args, struct target *t) {
  if (argc < TARGET_ARGS) {
    fputs("usage: probe (MODE ADDRESS PORT HOST REQUEST STATUS TEXT [OPTION]...)...\n", stderr);
    exit(2);
  }
  const struct mode *mode = find_mode(args[0]);
  const char *request = args[4];
  *t = (struct target){.mode = mode, .host = args[3], .status = (int)require_int_argument("STATUS", args[5], 0, 599), .text = args[6]};
  if (parse_address(args[1], (unsigned short)require_int_argument("PORT", args[2], 1, 65535), &t->address, &t->address_len) < 0) {
    fprintf(stderr, "probe: ADDRESS: expected an IPv4 or IPv6 address, not \"%s\"\n", args[1]);
    exit(2);
  }
  /* getopt starts again, and takes TEXT for the program's name. */
  optind = 0;
  for (int option; (option = getopt(argc - TARGET_ARGS + 1, args + TARGET_ARGS - 1, "+" REQUEST_OPTIONS)) != -1;)
    if (!set_request_option(&t->options, option, optarg)) exit(2);
  int count = TARGET_ARGS - 1 + optind;
  char query[DNS_QUERY_MAX];
  if (mode->protocol == DNS) buf_add(&t->request, query, dns_query(query, t->name = request, 1, !mode->udp));
  if (mode->protocol == RAW && *request) buf_add(&t->request, request, strlen(request));
  if (mode->protocol != HTTP) return count;
  write_http_request(&t->request, request, t, "Connection: close\r\n");
  write_http_request(&t->keep_alive_request, request, t, "");
  write_http_request(&t->held_request, mode->holding == HOLD_DOWNLOAD ? "/download" : request, t,
                     mode->holding == HOLD_WEBSOCKET ? "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: " KEY "\r\n" : "");
  return count;
}

static long long get_deadline_us(const struct connection *c) {
  return c->kind != NEW ? LLONG_MAX : c->start_us + (c->state == CONNECTING ? c->target->connect_us : c->target->timeout_us);
}

/* Between requests, libcurl does not read its socket. What arrives meanwhile waits for the next request. */
static struct pollfd get_poll(const struct connection *c) {
  if (c->conn.http3 && c->state == RESTING) return (struct pollfd){-1, 0, 0};
  return (struct pollfd){c->conn.fd, c->state <= SENDING ? c->conn.poll_events : POLLIN | POLLRDHUP, 0};
}

int main(int argc, char **argv) {
  if (!(targets = calloc((size_t)argc / TARGET_ARGS + 1, sizeof *targets))) die("out of memory");
  for (int i = 1; i < argc || target_count == 0;) i += parse_target(argc - i, argv + i, &targets[target_count++]);
  for (const struct target *t = targets; t < targets + target_count; t++)
    if (t->mode->stream == STREAM_HTTP3) http3_require(argv);
  /* One for each connection and stream, and stdin. */
  static struct pollfd *polls;
  if (!(polls = calloc(MAX_CONNECTIONS + MAX_FLOWS + 1, sizeof *polls))) die("out of memory");
  struct rlimit files;
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
  signal(SIGPIPE, SIG_DFL);
  is_virtual = getenv("LAB_VIRTUAL_TIME") != NULL;
  woken_us = read_clock_us(CLOCK_REALTIME);

  for (long long oldest_us = LLONG_MAX, command_us = 0, flushed_us = 0;;) {
    /* Without a request that can time out, only the schedule or a command ends the wait. */
    long long wait_us = oldest_us == LLONG_MAX ? 3600000000LL : 25000;
    long long time_us = mono_us();
    for (struct target *t = targets; t < targets + target_count; t++) {
      if (t->interval_us == 0) continue;
      if (time_us >= t->next_us) send_due_requests(t, time_us - t->next_us), time_us = mono_us();
      if (t->next_us - time_us < wait_us) wait_us = t->next_us - time_us;
    }
    int slots = used_slots;
    for (int i = 0; i < slots; i++) {
      polls[i] = get_poll(&connections[i]);
      long timer_ms = stream_timeout_ms(&connections[i].conn);
      if (timer_ms >= 0 && 1000 * (timer_ms + 1) < wait_us) wait_us = 1000 * (timer_ms + 1);
    }
    for (int i = 0; i < used_flows; i++) polls[slots + i] = (struct pollfd){flows[i].fd, POLLIN, 0};
    polls[slots + used_flows] = (struct pollfd){0, POLLIN, 0};
    if (!is_virtual || time_us - command_us < COMMAND_WINDOW_US || time_us + wait_us - flushed_us > FLUSH_INTERVAL_US) fflush(stdout), flushed_us = time_us;
    long long now_us = wall_us();
    struct timespec pause = {wait_us > 0 ? wait_us / 1000000 : 0, wait_us > 0 ? wait_us % 1000000 * 1000 : 0};
    int has_failed = ppoll(polls, (nfds_t)(slots + used_flows + 1), &pause, NULL) < 0;
    if (is_virtual) woken_us = read_clock_us(CLOCK_REALTIME);
    if (has_failed) continue;

    /* Received data comes before timeouts, because the probe itself may have stalled. */
    oldest_us = LLONG_MAX;
    for (struct connection *c = connections; c < connections + slots; c++) {
      if (polls[c - connections].revents) advance_connection(c, polls[c - connections].revents);
      else if (c->conn.fd >= 0 && now_us > get_deadline_us(c)) end_connection(c, "timeout");
      else if (stream_timeout_ms(&c->conn) == 0) advance_connection(c, 0);
      if (c->conn.fd >= 0 && c->kind == NEW && c->state != CLOSING && c->start_us < oldest_us) oldest_us = c->start_us;
    }
    for (int i = 0; i < used_flows; i++) {
      if (polls[slots + i].revents) receive_stream_response(&flows[i]);
      long long sent_us = expire_stream_datagrams(&flows[i], polls[slots + i].revents ? 0 : now_us);
      if (sent_us < oldest_us) oldest_us = sent_us;
    }
    if (polls[slots + used_flows].revents) read_commands(), command_us = mono_us();
    if (sync_number >= 0 && oldest_us > sync_us) {
      printf("{\"synced\":%lld}\n", sync_number);
      sync_number = -1, command_us = mono_us();
    }
  }
}
