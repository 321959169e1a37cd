/*
 * Usage: probe MODE ADDRESS PORT INTERVAL_MS TIMEOUT_MS HELD [MODE ADDRESS PORT]...
 *
 * Sends requests to a service continuously. See `modes` below for the values of MODE. With several services, new
 * connections go to each in turn, and only the first gets held connections.
 *
 * Opens a new connection for one request every INTERVAL_MS. In addition, HELD long-lived connections take turns sending
 * requests. Each attempt is printed as a JSON line, with wall-clock times in microseconds to match packet captures:
 *   {"kind":"new","n":1,"at":..,"end":..,"lag":..,"port":..,"ok":true,"server":"rs1"}
 *   {"kind":"held","n":0,"at":..,"end":..,"lag":0,"port":..,"ok":false,"why":"timeout"}
 * "n" is the sequence number of a new connection (they may finish out of order) or the index of a held one. "lag" is
 * how far behind schedule the attempt started, that is, the measurement error. A broken held connection is not
 * reopened, because its survival is what is being measured. "port" is the source port.
 *
 * Over UDP, including DNS, each new request uses a new source port. Held connections are replaced by a stream of
 * numbered datagrams from one port, one every INTERVAL_MS. Duplicate responses are reported as "again":
 *   {"kind":"stream","n":17,...}
 *   {"kind":"again","n":17,...}
 *
 * - banner: the server's first bytes are the response. No connections are held.
 * - any-http, any-https: any HTTP status is a success, because a custom server may not serve the path.
 * - websocket: held connections are WebSockets that take turns sending messages.
 * - download: each held connection receives an endless response and reports every HELD_INTERVAL_US.
 * - syslog: sends one-way messages that end with their "kind" and "at". Each is printed with "why":"unconfirmed".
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
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "../common/address.h"
#include "../common/response.h"
#include "../common/dns.h"
#include "../common/numbers.h"
#include "../common/ports.h"
#include "../common/stream.h"
#include "../common/websocket.h"

#define MAX_ATTEMPTS 512
#define MAX_HELD 256
#define MAX_STREAM 4096
#define RESPONSE_MAX 2048
/* Interval of requests on each held connection, in microseconds, unless new connections have a longer one. */
#define HELD_INTERVAL_US 200000

enum kind { NEW, HELD, STREAM, DUPLICATE };
static const char *const kinds[] = {"new", "held", "stream", "again"};

struct attempt {
  struct stream conn; /* fd is -1 if the slot is free */
  const struct target *target;
  enum kind kind;
  int port, sent;
  int upgraded; /* a held connection has upgraded to WebSocket or started its download */
  long long n, start_us, lag_us;
  size_t len;
  char response[RESPONSE_MAX];
};

/* A datagram of the stream, indexed by its number modulo MAX_STREAM. */
struct datagram {
  enum { FREE, SENT, RECEIVED, LOST } state;
  long long n, start_us, lag_us;
};

static struct attempt attempts[MAX_ATTEMPTS], held[MAX_HELD];
static struct datagram stream[MAX_STREAM];
static int stream_fd = -1, stream_port;

/* The application protocol, and the behaviour of held connections. */
enum protocol { HTTP, BANNER, UDP };
enum holding { HOLD_REQUESTS, HOLD_WEBSOCKET, HOLD_DOWNLOAD };
static const struct mode {
  const char *name;
  enum protocol protocol;
  enum holding holding;
  int dns, encrypted, sctp, any_status, one_way;
} modes[] = {
    {.name = "http"},
    {.name = "https", .encrypted = 1},
    {.name = "any-http", .any_status = 1},
    {.name = "any-https", .encrypted = 1, .any_status = 1},
    {.name = "websocket", .holding = HOLD_WEBSOCKET},
    {.name = "download", .holding = HOLD_DOWNLOAD},
    {.name = "sctp", .sctp = 1},
    {.name = "banner", .protocol = BANNER},
    {.name = "udp", .protocol = UDP},
    {.name = "syslog", .protocol = UDP, .one_way = 1},
    {.name = "dns-udp", .protocol = UDP, .dns = 1},
    {.name = "dns-tcp", .protocol = BANNER, .dns = 1},
};

/* The requests for held and WebSocket connections. */
static struct request {
  char data[320];
  size_t len;
} held_request, message = {"\x81\x81\0\0\0\0?", 7};
/* The example key from RFC 6455 §1.3 and its accept value. */
#define KEY "dGhlIHNhbXBsZSBub25jZQ=="
#define ACCEPTED "\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"

static struct target {
  const struct mode *mode;
  struct sockaddr_storage address;
  socklen_t address_len;
  struct request request; /* for new connections */
} *targets;

static long long wall_us(void) {
  struct timespec t;
  clock_gettime(CLOCK_REALTIME, &t);
  return t.tv_sec * 1000000LL + t.tv_nsec / 1000;
}

static long long mono_us(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec * 1000000LL + t.tv_nsec / 1000;
}

static void print_sample(enum kind kind, long long n, long long start_us, long long lag_us, int port, const char *reason, const char *server) {
  printf("{\"kind\":\"%s\",\"n\":%lld,\"at\":%lld,\"end\":%lld,\"lag\":%lld,\"port\":%d,", kinds[kind], n, start_us, wall_us(), lag_us, port);
  if (reason) printf("\"ok\":false,\"why\":\"%s\"}\n", reason);
  else printf("\"ok\":true,\"server\":\"%s\"}\n", server);
}

static void report(const struct attempt *a, const char *reason) {
  char server[SERVER_NAME_MAX + 1];
  parse_server_name(a->response, a->len, server);
  print_sample(a->kind, a->n, a->start_us, a->lag_us, a->port, reason, server);
}

static const char *describe_errno(int error) {
  switch (error) {
    case ECONNREFUSED: return "refused";
    case ECONNRESET: case EPIPE: return "reset";
    case EHOSTUNREACH: case ENETUNREACH: return "unreachable";
    case ETIMEDOUT: return "timeout";
    default: return "error";
  }
}

static void end_attempt(struct attempt *a, const char *reason) {
  report(a, reason);
  stream_close(&a->conn);
}

static int open_socket(const struct target *target, int *port) {
  const struct mode *mode = target->mode;
  int one = 1, type = mode->protocol == UDP ? SOCK_DGRAM : SOCK_STREAM;
  int fd = socket(target->address.ss_family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, mode->sctp ? IPPROTO_SCTP : 0);
  struct sockaddr_storage local = {.ss_family = target->address.ss_family};
  if (fd >= 0 && bind_next_port(fd, &local, target->address_len) < 0) {
    close(fd);
    return -1;
  }
  if (fd >= 0 && mode->protocol != UDP && !mode->sctp) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  *port = ntohs(((struct sockaddr_in *)&local)->sin_port);
  return fd;
}

static int connect_target(int fd, const struct target *target) {
  return connect(fd, (const struct sockaddr *)&target->address, target->address_len);
}

static const struct request *get_first_request(const struct attempt *a) {
  return a->kind == HELD ? &held_request : &a->target->request;
}

/* Sends a one-way syslog message (RFC 5424). */
static void send_line(int fd, enum kind kind, long long start_us) {
  char text[96];
  int size = snprintf(text, sizeof text, "<134>1 - - lvslab %d - - %s %lld", getpid(), kinds[kind], start_us);
  send(fd, text, (size_t)size, MSG_NOSIGNAL);
}

static void open_attempt(struct attempt *a, const struct target *target, enum kind kind, long long n, long long lag_us) {
  a->target = target;
  a->kind = kind;
  a->n = n;
  a->start_us = wall_us();
  a->lag_us = lag_us;
  a->sent = 0;
  a->upgraded = 0;
  a->len = 0;
  int fd = open_socket(target, &a->port);
  if (fd < 0 || stream_open(&a->conn, fd, target->mode->encrypted) < 0) {
    if (fd >= 0) close(fd);
    a->conn.fd = -1;
    report(a, "error");
    return;
  }
  a->conn.poll_events = POLLOUT;
  const struct request *request = get_first_request(a);
  int result = target->mode->sctp ? sctp_connect_with_data(fd, &target->address, target->address_len, request->data, request->len) : connect_target(fd, target);
  if (result < 0 && errno != EINPROGRESS) {
    end_attempt(a, describe_errno(errno));
  } else if (target->mode->one_way) {
    send_line(fd, kind, a->start_us);
    end_attempt(a, "unconfirmed");
  }
}

/* State of the response on a held connection. */
enum response_state { INCOMPLETE, VALID, INVALID };

static enum response_state parse_held_response(struct attempt *a) {
  const struct mode *mode = a->target->mode;
  struct ws_frame f;
  int parsed = a->upgraded ? ws_frame(a->response, a->len, &f) : 0;
  if (a->upgraded) return parsed == 0 ? INCOMPLETE : parsed > 0 && f.kind == WS_TEXT ? VALID : INVALID;
  struct http_response header = {0};
  parsed = parse_http_response(a->response, a->len, &header);
  if (parsed == 0) return INCOMPLETE;
  if (parsed < 0) return INVALID;
  if (mode->holding == HOLD_WEBSOCKET) return (a->upgraded = find_after(a->response, header.head, ACCEPTED) != NULL) ? VALID : INVALID;
  if (mode->holding == HOLD_DOWNLOAD) return (a->upgraded = header.status == 200) ? VALID : INVALID;
  /* Only Content-Length delimits the response. */
  if (header.length < 0 || a->len - header.head < (unsigned long long)header.length) return INCOMPLETE;
  return header.status == 200 ? VALID : INVALID;
}

/* Reads available download data and reports progress periodically. */
static void continue_download(struct attempt *a) {
  static char part[65536];
  ssize_t n = stream_recv(&a->conn, part, sizeof part);
  if (n < 0 && (errno == EAGAIN || errno == EINTR)) return;
  if (n <= 0) {
    end_attempt(a, n < 0 ? describe_errno(errno) : "closed");
  } else if (wall_us() - a->start_us >= HELD_INTERVAL_US) {
    report(a, NULL);
    a->start_us = wall_us();
  }
}

static void advance_attempt(struct attempt *a, short events) {
  const struct mode *mode = a->target->mode;
  if (!a->sent) {
    int error = 0;
    socklen_t size = sizeof error;
    if (!(events & (a->conn.poll_events | POLLERR | POLLHUP))) return;
    getsockopt(a->conn.fd, SOL_SOCKET, SO_ERROR, &error, &size);
    if (error) {
      end_attempt(a, describe_errno(error));
      return;
    }
    const struct request *request = get_first_request(a);
    if (!mode->sctp && (mode->protocol != BANNER || mode->dns) && stream_send(&a->conn, request->data, request->len) < 0) {
      if (errno != EAGAIN) end_attempt(a, describe_errno(errno));
      return;
    }
    a->sent = 1;
    return;
  }
  if (mode->holding == HOLD_DOWNLOAD && a->upgraded) {
    continue_download(a);
    return;
  }
  ssize_t n = stream_recv(&a->conn, a->response + a->len, RESPONSE_MAX - a->len);
  if (n < 0) {
    if (errno != EAGAIN && errno != EINTR) end_attempt(a, describe_errno(errno));
    return;
  }
  a->len += (size_t)n;
  if (mode->dns) {
    unsigned short id;
    const char *text;
    size_t len;
    int parsed = n > 0 ? dns_answer(a->response, a->len, mode->protocol != UDP, &id, &text, &len) : -1;
    if (parsed != 0) end_attempt(a, parsed > 0 ? NULL : n > 0 ? "status" : "closed");
    return;
  }
  if (mode->protocol != HTTP) {
    end_attempt(a, n > 0 ? NULL : "closed");
    return;
  }
  if (a->kind == HELD && n > 0) {
    enum response_state outcome = parse_held_response(a);
    if (outcome == INCOMPLETE) return;
    report(a, outcome == VALID ? NULL : "status");
    a->sent = 2; /* answered: idle until its next turn */
    return;
  }
  struct http_response header = {0};
  int good = parse_http_response(a->response, a->len, &header) == 1 && (mode->any_status || header.status == 200);
  if (n == 0 || a->len == RESPONSE_MAX) end_attempt(a, a->kind == HELD || a->len == 0 ? "closed" : good ? NULL : "status");
}

static void send_held_request(struct attempt *a) {
  const struct request *request = a->upgraded ? &message : &held_request;
  a->start_us = wall_us();
  a->len = 0;
  a->sent = 1;
  if (stream_send(&a->conn, request->data, request->len) < 0) end_attempt(a, describe_errno(errno));
}

/* Sends requests on the held connections that are due and have received their last response. */
static void send_held_requests(int count, long long interval_us) {
  const struct mode *mode = targets[0].mode;
  static int turn;
  int turns = (int)((count * interval_us + HELD_INTERVAL_US - 1) / HELD_INTERVAL_US);
  for (int i = 0; i < turns; i++, turn = (turn + 1) % count)
    if (held[turn].conn.fd >= 0 && held[turn].sent == 2 && !(mode->holding == HOLD_DOWNLOAD && held[turn].upgraded)) send_held_request(&held[turn]);
}

static void send_stream_datagram(long long lag_us) {
  const struct mode *mode = targets[0].mode;
  static long long sent;
  char text[DNS_QUERY_MAX];
  if (mode->one_way) {
    long long start_us = wall_us();
    send_line(stream_fd, STREAM, start_us);
    print_sample(STREAM, ++sent, start_us, lag_us, stream_port, "unconfirmed", "");
    return;
  }
  struct datagram *d = &stream[++sent % MAX_STREAM];
  *d = (struct datagram){SENT, sent, wall_us(), lag_us};
  /* An error belongs to an earlier datagram: this one is lost if no response arrives. */
  size_t len = mode->dns ? dns_query(text, (unsigned short)(sent & 0xffff), 0) : (size_t)snprintf(text, sizeof text, "%lld", sent);
  send(stream_fd, text, len, MSG_NOSIGNAL);
}

static void receive_stream_response(void) {
  const struct mode *mode = targets[0].mode;
  char text[RESPONSE_MAX], server[SERVER_NAME_MAX + 1];
  ssize_t size = recv(stream_fd, text, sizeof text, 0);
  if (size <= 0) return;
  unsigned short id = 0;
  const char *content;
  size_t content_len;
  if (mode->dns && dns_answer(text, (size_t)size, 0, &id, &content, &content_len) < 0) return;
  /* An id has the last 16 bits of the number. */
  long long n = mode->dns ? stream[id % MAX_STREAM].n : parse_sequence_number(text, (size_t)size);
  if (mode->dns && (n & 0xffff) != id) return;
  struct datagram *d = &stream[n % MAX_STREAM];
  if (n == 0 || d->n != n || d->state == LOST) return;
  parse_server_name(text, (size_t)size, server);
  print_sample(d->state == SENT ? STREAM : DUPLICATE, n, d->start_us, d->lag_us, stream_port, NULL, server);
  d->state = RECEIVED;
}

static void expire_stream_datagrams(long long now_us, long long timeout_us) {
  for (int i = 0; i < MAX_STREAM; i++)
    if (stream[i].state == SENT && now_us - stream[i].start_us > timeout_us) {
      stream[i].state = LOST;
      print_sample(STREAM, stream[i].n, stream[i].start_us, stream[i].lag_us, stream_port, "timeout", "");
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

static void write_held_request(const struct mode *mode, const char *host) {
  static const char *const extra_headers[] = {
      [HOLD_REQUESTS] = "", [HOLD_DOWNLOAD] = "", [HOLD_WEBSOCKET] = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: " KEY "\r\n"};
  const char *path = mode->holding == HOLD_DOWNLOAD ? "/download" : "/json";
  held_request.len = (size_t)snprintf(held_request.data, sizeof held_request.data, "GET %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", path, host, extra_headers[mode->holding]);
}

/* Parses the arguments MODE ADDRESS PORT. Exits if they are invalid. */
static void parse_target(char **args, struct target *target) {
  const struct mode *mode = target->mode = find_mode(args[0]);
  if (parse_address(args[1], (unsigned short)require_int_argument("PORT", args[2], 1, 65535), &target->address, &target->address_len) < 0) {
    fprintf(stderr, "probe: ADDRESS: expected an IPv4 or IPv6 address, not \"%s\"\n", args[1]);
    exit(2);
  }
  struct request *request = &target->request;
  if (mode->dns) request->len = dns_query(request->data, 1, mode->protocol != UDP);
  else if (mode->protocol == UDP) *request = (struct request){"?", 1};
  else request->len = (size_t)snprintf(request->data, sizeof request->data, "GET /json HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", args[1]);
}

int main(int argc, char **argv) {
  if (argc < 7 || (argc - 7) % 3 != 0) {
    fputs("usage: probe MODE ADDRESS PORT INTERVAL_MS TIMEOUT_MS HELD [MODE ADDRESS PORT]...\n", stderr);
    return 2;
  }
  int target_count = 1 + (argc - 7) / 3;
  if (!(targets = calloc((size_t)target_count, sizeof *targets))) {
    perror("probe");
    return 1;
  }
  for (int i = 0; i < target_count; i++) parse_target(i == 0 ? &argv[1] : &argv[4 + 3 * i], &targets[i]);
  const struct mode *mode = targets[0].mode;
  long long interval_us = require_int_argument("INTERVAL_MS", argv[4], 1, INT_MAX) * 1000, timeout_us = require_int_argument("TIMEOUT_MS", argv[5], 1, INT_MAX) * 1000, n_started = 0;
  int used_slots = 0; /* attempts beyond these have never been opened */
  int count = (int)require_int_argument("HELD", argv[6], 0, MAX_HELD);
  write_held_request(mode, argv[2]);
  for (int i = 0; i < MAX_ATTEMPTS; i++) attempts[i].conn.fd = -1;
  for (int i = 0; i < MAX_HELD; i++) held[i].conn.fd = -1;
  setvbuf(stdout, NULL, _IOLBF, 0);
  signal(SIGPIPE, SIG_DFL);
  if (mode->protocol == HTTP)
    for (int i = 0; i < count; i++) open_attempt(&held[i], targets, HELD, i, 0);
  if (mode->protocol == UDP && count > 0 && (stream_fd = open_socket(targets, &stream_port)) >= 0) connect_target(stream_fd, targets);
  for (long long next_us = mono_us();;) {
    long long lag_us = mono_us() - next_us;
    if (lag_us >= 0) {
      for (int i = 0; i < MAX_ATTEMPTS; i++)
        if (attempts[i].conn.fd < 0) {
          const struct target *target = &targets[n_started % target_count];
          open_attempt(&attempts[i], target, NEW, ++n_started, lag_us);
          if (i == used_slots) used_slots++;
          break;
        }
      if (mode->protocol == HTTP && count > 0) send_held_requests(count, interval_us);
      if (stream_fd >= 0) send_stream_datagram(lag_us);
      next_us += interval_us;
      if (lag_us > interval_us) next_us = mono_us() + interval_us; /* the probe was stalled; the lag is recorded */
    }
    struct pollfd polls[MAX_HELD + MAX_ATTEMPTS + 1];
    struct attempt *polled[MAX_HELD + MAX_ATTEMPTS];
    nfds_t n = 0;
    long long now_us = wall_us();
    for (int i = -count; i < used_slots; i++) {
      struct attempt *a = i < 0 ? &held[i + count] : &attempts[i];
      if (a->conn.fd < 0) continue;
      polled[n] = a;
      polls[n++] = (struct pollfd){a->conn.fd, a->sent ? POLLIN : a->conn.poll_events, 0};
    }
    nfds_t connections = n;
    if (stream_fd >= 0) polls[n++] = (struct pollfd){stream_fd, POLLIN, 0};
    long long wait_us = next_us - mono_us();
    struct timespec pause = {wait_us > 0 ? wait_us / 1000000 : 0, wait_us > 0 ? wait_us % 1000000 * 1000 : 0};
    if (ppoll(polls, n, &pause, NULL) < 0) continue;
    /* Process received data before timeouts, because the probe itself may have stalled. */
    for (nfds_t i = 0; i < connections; i++)
      if (polls[i].revents) advance_attempt(polled[i], polls[i].revents);
      else if (polled[i]->kind == NEW && now_us - polled[i]->start_us > timeout_us) end_attempt(polled[i], "timeout");
    if (stream_fd >= 0 && polls[n - 1].revents) receive_stream_response();
    else if (stream_fd >= 0) expire_stream_datagrams(now_us, timeout_us);
  }
}
