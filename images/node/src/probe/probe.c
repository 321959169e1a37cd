/*
 * Usage: probe MODE ADDRESS PORT INTERVAL_MS TIMEOUT_MS HELD
 *
 * Sends requests to a service continuously. See `modes` below for the values of MODE.
 *
 * Opens a new connection for one request every INTERVAL_MS. In addition, HELD long-lived connections take turns sending
 * requests. Each attempt is printed as a JSON line, with wall-clock times in microseconds to match packet captures:
 *   {"kind":"new","n":1,"at":..,"end":..,"lag":..,"ok":true,"server":"rs1"}
 *   {"kind":"held","n":0,"at":..,"end":..,"lag":0,"ok":false,"why":"timeout"}
 * "n" is the sequence number of a new connection (they may finish out of order) or the index of a held one. "lag" is
 * how far behind schedule the attempt started, that is, the measurement error. A broken held connection is not
 * reopened, because its survival is what is being measured.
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
 * - syslog: sends one-way messages that contain their kind and number. Nothing is printed.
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
#define HELD_EVERY 200000

enum kind { NEW, HELD, STREAM, AGAIN };
static const char *const kinds[] = {"new", "held", "stream", "again"};

struct attempt {
  struct stream to; /* fd is -1 if the slot is free */
  enum kind kind;
  int sent;
  int changed; /* a held connection has upgraded to WebSocket or started its download */
  long long n, at, lag;
  size_t len;
  char response[RESPONSE_MAX];
};

/* A datagram of the stream, indexed by its number modulo MAX_STREAM. */
struct datagram {
  enum { FREE, ASKED, ANSWERED, LOST } state;
  long long n, at, lag;
};

static struct attempt attempts[MAX_ATTEMPTS], held[MAX_HELD];
static struct datagram stream[MAX_STREAM];
static int stream_fd = -1;
static struct sockaddr_storage target;
static socklen_t target_len;

/* The application protocol, and the behaviour of held connections. */
enum protocol { HTTP, BANNER, UDP };
enum holding { ASKS, SPEAKS, DOWNLOADS };
static const struct how {
  const char *name;
  enum protocol protocol;
  enum holding holding;
  int dns, encrypted, sctp, any, one_way;
} hows[] = {
    {.name = "http"},
    {.name = "https", .encrypted = 1},
    {.name = "any-http", .any = 1},
    {.name = "any-https", .encrypted = 1, .any = 1},
    {.name = "websocket", .holding = SPEAKS},
    {.name = "download", .holding = DOWNLOADS},
    {.name = "sctp", .sctp = 1},
    {.name = "banner", .protocol = BANNER},
    {.name = "udp", .protocol = UDP},
    {.name = "syslog", .protocol = UDP, .one_way = 1},
    {.name = "dns-udp", .protocol = UDP, .dns = 1},
    {.name = "dns-tcp", .protocol = BANNER, .dns = 1},
};
static const struct how *how;

/* The requests for new, held and WebSocket connections. */
static struct request {
  char data[320];
  size_t len;
} fresh, holding, message = {"\x81\x81\0\0\0\0?", 7};
/* The example key from RFC 6455 §1.3 and its accept value. */
#define KEY "dGhlIHNhbXBsZSBub25jZQ=="
#define ACCEPTED "\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"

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

static void tell(enum kind kind, long long n, long long at, long long lag, const char *why, const char *server) {
  printf("{\"kind\":\"%s\",\"n\":%lld,\"at\":%lld,\"end\":%lld,\"lag\":%lld,", kinds[kind], n, at, wall_us(), lag);
  if (why) printf("\"ok\":false,\"why\":\"%s\"}\n", why);
  else printf("\"ok\":true,\"server\":\"%s\"}\n", server);
}

static void report(const struct attempt *a, const char *why) {
  char server[SERVER_NAME_MAX + 1];
  server_name(a->response, a->len, server);
  tell(a->kind, a->n, a->at, a->lag, why, server);
}

static const char *cause(int error) {
  switch (error) {
    case ECONNREFUSED: return "refused";
    case ECONNRESET: case EPIPE: return "reset";
    case EHOSTUNREACH: case ENETUNREACH: return "unreachable";
    case ETIMEDOUT: return "timeout";
    default: return "error";
  }
}

static void end_attempt(struct attempt *a, const char *why) {
  report(a, why);
  stream_close(&a->to);
}

static int open_socket(void) {
  int one = 1, type = how->protocol == UDP ? SOCK_DGRAM : SOCK_STREAM;
  int fd = socket(target.ss_family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, how->sctp ? IPPROTO_SCTP : 0);
  struct sockaddr_storage own = {.ss_family = target.ss_family};
  if (fd >= 0 && bind_in_turn(fd, &own, target_len) < 0) {
    close(fd);
    return -1;
  }
  if (fd >= 0 && how->protocol != UDP && !how->sctp) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  return fd;
}

static void open_attempt(struct attempt *a, enum kind kind, long long n, long long lag) {
  a->kind = kind;
  a->n = n;
  a->at = wall_us();
  a->lag = lag;
  a->sent = 0;
  a->changed = 0;
  a->len = 0;
  int fd = open_socket();
  if (fd < 0 || stream_open(&a->to, fd, how->encrypted) < 0) {
    if (fd >= 0) close(fd);
    a->to.fd = -1;
    report(a, "error");
    return;
  }
  a->to.wants = POLLOUT;
  if (connect(fd, (struct sockaddr *)&target, target_len) < 0 && errno != EINPROGRESS) end_attempt(a, cause(errno));
}

/* State of the response on a held connection. */
enum heard { MORE, GOOD, BAD };

static enum heard heard(struct attempt *a) {
  struct ws_frame f;
  int whole = a->changed ? ws_frame(a->response, a->len, &f) : 0;
  if (a->changed) return whole == 0 ? MORE : whole > 0 && f.kind == WS_TEXT ? GOOD : BAD;
  struct http_answer answer = {0};
  whole = http_head(a->response, a->len, &answer);
  if (whole == 0) return MORE;
  if (whole < 0) return BAD;
  if (how->holding == SPEAKS) return (a->changed = text_after(a->response, answer.head, ACCEPTED) != NULL) ? GOOD : BAD;
  if (how->holding == DOWNLOADS) return (a->changed = answer.status == 200) ? GOOD : BAD;
  /* Only Content-Length delimits the response. */
  if (answer.length < 0 || a->len - answer.head < (unsigned long long)answer.length) return MORE;
  return answer.status == 200 ? GOOD : BAD;
}

/* Reads available download data and reports progress periodically. */
static void go_on(struct attempt *a) {
  static char part[65536];
  ssize_t n = stream_recv(&a->to, part, sizeof part);
  if (n < 0 && (errno == EAGAIN || errno == EINTR)) return;
  if (n <= 0) {
    end_attempt(a, n < 0 ? cause(errno) : "closed");
  } else if (wall_us() - a->at >= HELD_EVERY) {
    report(a, NULL);
    a->at = wall_us();
  }
}

static void progress(struct attempt *a, short events) {
  if (!a->sent) {
    int error = 0;
    socklen_t size = sizeof error;
    if (!(events & (a->to.wants | POLLERR | POLLHUP))) return;
    getsockopt(a->to.fd, SOL_SOCKET, SO_ERROR, &error, &size);
    if (error) {
      end_attempt(a, cause(error));
      return;
    }
    const struct request *request = a->kind == HELD ? &holding : &fresh;
    if ((how->protocol != BANNER || how->dns) && stream_send(&a->to, request->data, request->len) < 0) {
      if (errno != EAGAIN) end_attempt(a, cause(errno));
      return;
    }
    a->sent = 1;
    return;
  }
  if (how->holding == DOWNLOADS && a->changed) {
    go_on(a);
    return;
  }
  ssize_t n = stream_recv(&a->to, a->response + a->len, RESPONSE_MAX - a->len);
  if (n < 0) {
    if (errno != EAGAIN && errno != EINTR) end_attempt(a, cause(errno));
    return;
  }
  a->len += (size_t)n;
  if (how->dns) {
    unsigned short id;
    const char *text;
    size_t len;
    int whole = n > 0 ? dns_answer(a->response, a->len, how->protocol != UDP, &id, &text, &len) : -1;
    if (whole != 0) end_attempt(a, whole > 0 ? NULL : n > 0 ? "status" : "closed");
    return;
  }
  if (how->protocol != HTTP) {
    end_attempt(a, n > 0 ? NULL : "closed");
    return;
  }
  if (a->kind == HELD && n > 0) {
    enum heard what = heard(a);
    if (what == MORE) return;
    report(a, what == GOOD ? NULL : "status");
    a->sent = 2; /* answered: idle until its next turn */
    return;
  }
  struct http_answer answer = {0};
  int good = http_head(a->response, a->len, &answer) == 1 && (how->any || answer.status == 200);
  if (n == 0 || a->len == RESPONSE_MAX) end_attempt(a, a->kind == HELD || a->len == 0 ? "closed" : good ? NULL : "status");
}

static void ask_on(struct attempt *a) {
  const struct request *request = a->changed ? &message : &holding;
  a->at = wall_us();
  a->len = 0;
  a->sent = 1;
  if (stream_send(&a->to, request->data, request->len) < 0) end_attempt(a, cause(errno));
}

/* Sends requests on the held connections that are due and have received their last response. */
static void ask_on_held(int count, long long every) {
  static int turn;
  int turns = (int)((count * every + HELD_EVERY - 1) / HELD_EVERY);
  for (int i = 0; i < turns; i++, turn = (turn + 1) % count)
    if (held[turn].to.fd >= 0 && held[turn].sent == 2 && !(how->holding == DOWNLOADS && held[turn].changed)) ask_on(&held[turn]);
}

/* Sends a one-way syslog message (RFC 5424). */
static void send_line(int fd, enum kind kind, long long n) {
  char text[96];
  int size = snprintf(text, sizeof text, "<134>1 - - lvslab %d - - %s %lld", getpid(), kinds[kind], n);
  send(fd, text, (size_t)size, MSG_NOSIGNAL);
}

/* Sends a syslog message from a new source port. */
static void send_apart(long long n) {
  int fd = open_socket();
  if (fd < 0) return;
  if (connect(fd, (struct sockaddr *)&target, target_len) == 0) send_line(fd, NEW, n);
  close(fd);
}

static void ask_on_stream(long long lag) {
  static long long sent;
  char text[DNS_QUERY_MAX];
  if (how->one_way) {
    send_line(stream_fd, STREAM, ++sent);
    return;
  }
  struct datagram *d = &stream[++sent % MAX_STREAM];
  *d = (struct datagram){ASKED, sent, wall_us(), lag};
  /* An error belongs to an earlier datagram: this one is lost if no response arrives. */
  size_t len = how->dns ? dns_query(text, (unsigned short)(sent & 0xffff), 0) : (size_t)snprintf(text, sizeof text, "%lld", sent);
  send(stream_fd, text, len, MSG_NOSIGNAL);
}

static void hear_on_stream(void) {
  char text[RESPONSE_MAX], server[SERVER_NAME_MAX + 1];
  ssize_t size = recv(stream_fd, text, sizeof text, 0);
  if (size <= 0) return;
  unsigned short id = 0;
  const char *said;
  size_t said_len;
  if (how->dns && dns_answer(text, (size_t)size, 0, &id, &said, &said_len) < 0) return;
  /* An id has the last 16 bits of the number. */
  long long n = how->dns ? stream[id % MAX_STREAM].n : answered_number(text, (size_t)size);
  if (how->dns && (n & 0xffff) != id) return;
  struct datagram *d = &stream[n % MAX_STREAM];
  if (n == 0 || d->n != n || d->state == LOST) return;
  server_name(text, (size_t)size, server);
  tell(d->state == ASKED ? STREAM : AGAIN, n, d->at, d->lag, NULL, server);
  d->state = ANSWERED;
}

static void miss_on_stream(long long now, long long timeout) {
  for (int i = 0; i < MAX_STREAM; i++)
    if (stream[i].state == ASKED && now - stream[i].at > timeout) {
      stream[i].state = LOST;
      tell(STREAM, stream[i].n, stream[i].at, stream[i].lag, "timeout", "");
    }
}

/* Looks up a mode by name. If there is none, lists the valid names and exits. */
static const struct how *how_called(const char *name) {
  size_t n = sizeof hows / sizeof *hows;
  for (size_t i = 0; i < n; i++)
    if (strcmp(name, hows[i].name) == 0) return &hows[i];
  fputs("probe: expected", stderr);
  for (size_t i = 0; i < n; i++) fprintf(stderr, "%s %s", i == 0 ? "" : i == n - 1 ? " or" : ",", hows[i].name);
  fprintf(stderr, ", not \"%s\"\n", name);
  exit(2);
}

static void write_requests(const char *host) {
  static const char *const more[] = {
      [ASKS] = "", [DOWNLOADS] = "", [SPEAKS] = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: " KEY "\r\n"};
  const char *path = how->holding == DOWNLOADS ? "/download" : "/json";
  holding.len = (size_t)snprintf(holding.data, sizeof holding.data, "GET %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", path, host, more[how->holding]);
  if (how->dns) fresh.len = dns_query(fresh.data, 1, how->protocol != UDP);
  else if (how->protocol == UDP) fresh = (struct request){"?", 1};
  else fresh.len = (size_t)snprintf(fresh.data, sizeof fresh.data, "GET /json HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", host);
}

int main(int argc, char **argv) {
  if (argc != 7) {
    fputs("usage: probe HOW ADDRESS PORT INTERVAL_MS TIMEOUT_MS HELD\n", stderr);
    return 2;
  }
  how = how_called(argv[1]);
  if (parse_address(argv[2], (unsigned short)number_argument("PORT", argv[3], 1, 65535), &target, &target_len) < 0) {
    fprintf(stderr, "probe: ADDRESS: expected an IPv4 or IPv6 address, not \"%s\"\n", argv[2]);
    return 2;
  }
  long long every = number_argument("INTERVAL_MS", argv[4], 1, INT_MAX) * 1000, timeout = number_argument("TIMEOUT_MS", argv[5], 1, INT_MAX) * 1000, begun = 0;
  int count = (int)number_argument("HELD", argv[6], 0, MAX_HELD);
  write_requests(argv[2]);
  for (int i = 0; i < MAX_ATTEMPTS; i++) attempts[i].to.fd = -1;
  for (int i = 0; i < MAX_HELD; i++) held[i].to.fd = -1;
  setvbuf(stdout, NULL, _IOLBF, 0);
  signal(SIGPIPE, SIG_DFL);
  if (how->protocol == HTTP)
    for (int i = 0; i < count; i++) open_attempt(&held[i], HELD, i, 0);
  if (how->protocol == UDP && count > 0 && (stream_fd = open_socket()) >= 0) connect(stream_fd, (struct sockaddr *)&target, target_len);
  for (long long next = mono_us();;) {
    long long lag = mono_us() - next;
    if (lag >= 0) {
      if (how->one_way) send_apart(++begun);
      for (int i = 0; i < MAX_ATTEMPTS && !how->one_way; i++)
        if (attempts[i].to.fd < 0) {
          open_attempt(&attempts[i], NEW, ++begun, lag);
          break;
        }
      if (how->protocol == HTTP && count > 0) ask_on_held(count, every);
      if (stream_fd >= 0) ask_on_stream(lag);
      next += every;
      if (lag > every) next = mono_us() + every; /* the probe was stalled; the lag is recorded */
    }
    struct pollfd polls[MAX_HELD + MAX_ATTEMPTS + 1];
    struct attempt *of[MAX_HELD + MAX_ATTEMPTS];
    nfds_t n = 0;
    long long now = wall_us();
    for (int i = -MAX_HELD; i < MAX_ATTEMPTS; i++) {
      struct attempt *a = i < 0 ? &held[i + MAX_HELD] : &attempts[i];
      if (a->to.fd < 0) continue;
      of[n] = a;
      polls[n++] = (struct pollfd){a->to.fd, a->sent ? POLLIN : a->to.wants, 0};
    }
    nfds_t connections = n;
    if (stream_fd >= 0) polls[n++] = (struct pollfd){stream_fd, POLLIN, 0};
    long long wait = next - mono_us();
    struct timespec pause = {wait > 0 ? wait / 1000000 : 0, wait > 0 ? wait % 1000000 * 1000 : 0};
    if (ppoll(polls, n, &pause, NULL) < 0) continue;
    /* Process received data before timeouts, because the probe itself may have stalled. */
    for (nfds_t i = 0; i < connections; i++)
      if (polls[i].revents) progress(of[i], polls[i].revents);
      else if (of[i]->kind == NEW && now - of[i]->at > timeout) end_attempt(of[i], "timeout");
    if (stream_fd >= 0 && polls[n - 1].revents) hear_on_stream();
    else if (stream_fd >= 0) miss_on_stream(now, timeout);
  }
}
