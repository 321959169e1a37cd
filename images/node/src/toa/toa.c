/*
 * Usage: toa [-s] NAME PORT[@ADDRESS]...
 *
 * An HTTP server that recovers the original client address behind Full-NAT without a kernel module. DPVS puts the
 * address in a TCP option (TOA) on the handshake ACK and the first data segment. A packet socket sees each packet
 * before TCP does, so the option is available when the connection is accepted or its first request is read.
 *
 *   /          text in the format of the lab's nginx: the client (from TOA, else the peer), both addresses, the server
 *   /json      the same for checks: "client" is the peer address, "toa" the TOA address or `none`
 *   /big       60,000 bytes
 *   /download  one terabyte at 100 kB/s, so effectively endless
 *
 * Clients can upgrade to WebSocket on any path. Each message gets the /json response.
 *
 *   -s  use SCTP, which has no TOA, so "toa" is omitted. An SCTP server advertises all its bound addresses and the
 *       client may use any of them, so bind only to the address that clients connect to.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <netinet/in.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../common/address.h"
#include "../common/buf.h"
#include "../common/clients.h"
#include "../common/die.h"
#include "handshake.h"
#include "../common/numbers.h"
#include "http-request.h"
#include "../common/segment.h"
#include "../common/websocket.h"

#define NAME_MAX_BYTES 255
/* Maximum size of the header of a request. */
#define HEAD_MAX 8192
#define BIG 60000
/* Total size, bytes per second and chunk size of /download. */
#define DOWNLOAD 1000000000000LL
#define DOWNLOAD_RATE 100000
#define DOWNLOAD_PART 16384
/* Both headers of a packet, with all their options. */
#define HEADERS_MAX 160
/* Receive buffer size of the packet socket. */
#define RECEIVE_BUFFER_BYTES (4 << 20)
/* Connection limit, unless the system's is lower. At the limit, the longest-idle connection is closed. */
#define MAX_CONNECTIONS 16384
/* Descriptors that are not connections: standard ones, the packet socket, one that is being accepted. */
#define OTHER_DESCRIPTORS 16

struct connection {
  int fd;
  struct endpoints endpoints;
  int has_toa; /* whether `client` was set from TOA */
  struct client client;
  unsigned long long last_activity; /* value of activity_counter at the last read */
  struct buf in, out;
  long long body;     /* bytes of the request's body that have not arrived */
  long long download; /* bytes of the response that are not in `out` yet */
  int websocket;      /* whether it has upgraded to WebSocket */
  int close_after_send;      /* close once the output is flushed */
};

static const char *name;
static unsigned char served[65536]; /* by port */
static int tap = -1, sctp;
static unsigned long long activity_counter;
static struct connection *connections;
static size_t n_connections, max_connections;

/* Jump targets in the BPF program, and a conditional jump to absolute targets. */
enum { IPV4 = 6, IPV6 = 12, TCP = 15, ACCEPT = 20, DROP = 21 };
#define IF(at, op, operand, yes, no) BPF_JUMP(BPF_JMP | (op) | BPF_K, operand, (yes) - (at) - 1, (no) - (at) - 1)

/* Opens a packet socket for TCP segments with options that this node receives, except SYNs: they carry no TOA. */
static int open_tap(void) {
  static struct sock_filter code[] = {
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, (unsigned)(SKF_AD_OFF + SKF_AD_PKTTYPE)),
      IF(1, BPF_JEQ, PACKET_HOST, 2, DROP),
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 0),
      BPF_STMT(BPF_ALU | BPF_AND | BPF_K, 0xf0),
      IF(4, BPF_JEQ, 0x60, IPV6, 5),
      IF(5, BPF_JEQ, 0x40, IPV4, DROP),
      /* IPV4: drop non-initial fragments; load the TCP header offset into X */
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 9),
      IF(7, BPF_JEQ, IPPROTO_TCP, 8, DROP),
      BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 6),
      IF(9, BPF_JSET, IP_OFFMASK, DROP, 10),
      BPF_STMT(BPF_LDX | BPF_B | BPF_MSH, 0),
      BPF_STMT(BPF_JMP | BPF_JA, TCP - 11 - 1),
      /* IPV6 */
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 6),
      IF(13, BPF_JEQ, IPPROTO_TCP, 14, DROP),
      BPF_STMT(BPF_LDX | BPF_IMM, sizeof(struct ip6_hdr)),
      /* TCP */
      BPF_STMT(BPF_LD | BPF_B | BPF_IND, 13),
      IF(16, BPF_JSET, TH_SYN, DROP, 17),
      BPF_STMT(BPF_LD | BPF_B | BPF_IND, 12),
      BPF_STMT(BPF_ALU | BPF_AND | BPF_K, 0xf0),
      IF(19, BPF_JGT, 5 << 4, ACCEPT, DROP),
      BPF_STMT(BPF_RET | BPF_K, HEADERS_MAX),
      BPF_STMT(BPF_RET | BPF_K, 0),
  };
  struct sock_fprog filter = {sizeof code / sizeof *code, code};
  struct sockaddr_ll all = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL)};
  int buffer_bytes = RECEIVE_BUFFER_BYTES;
  /* It receives nothing until it is bound: by then it has its filter. */
  int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) < 0 ||
      bind(fd, (struct sockaddr *)&all, sizeof all) < 0)
    die("packet socket: %s", strerror(errno));
  /* Fall back to the largest unprivileged buffer size. */
  if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &buffer_bytes, sizeof buffer_bytes) < 0) setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_bytes, sizeof buffer_bytes);
  return fd;
}

/* Drains the packet socket and caches the client addresses found in TOA options. */
static void read_tap(void) {
  unsigned char data[HEADERS_MAX];
  ssize_t size;
  while ((size = recv(tap, data, sizeof data, 0)) >= 0) {
    struct segment s;
    struct client client;
    if (parse_segment(data, (size_t)size, &s) < 0 || !served[ntohs(s.tcp.dest)] ||
        find_client_option(data + s.options, s.options_len, OPTION_TOA, &client) < 0)
      continue;
    int v4 = s.family == AF_INET;
    struct endpoints endpoints = {.peer = v4 ? map_ipv4(&s.ip.v4.saddr) : s.ip.v6.ip6_src,
                        .local = v4 ? map_ipv4(&s.ip.v4.daddr) : s.ip.v6.ip6_dst,
                        .peer_port = s.tcp.source,
                        .local_port = s.tcp.dest};
    cache_client(&endpoints, &client);
  }
}

/* Looks up a connection's TOA client address. */
static void resolve_toa(struct connection *c) {
  if (c->has_toa || sctp) return;
  read_tap();
  c->has_toa = find_client(&c->endpoints, &c->client) == 0;
}

static void close_connection(struct connection *c) {
  forget_client(&c->endpoints);
  close(c->fd);
  buf_free(&c->in);
  buf_free(&c->out);
  *c = connections[--n_connections];
}

static void respond(struct connection *c, const char *status, const char *type, const struct buf *body, const struct http_request *r) {
  c->close_after_send = !r->keep_alive;
  buf_print(&c->out, "HTTP/1.1 %s\r\nContent-Type: %s\r\nContent-Length: %zu\r\nConnection: %s\r\nX-Server: %s\r\n\r\n", status, type,
            body->len, r->keep_alive ? "keep-alive" : "close", name);
  if (!r->is_head) buf_add(&c->out, body->data, body->len);
}

static int has_path(const struct http_request *r, const char *path) {
  return r->path_len == strlen(path) && memcmp(r->path, path, r->path_len) == 0;
}

/* A connection's formatted endpoints and its TOA client address, or `none`. */
struct connection_info {
  char peer[ENDPOINT_MAX], local[ENDPOINT_MAX], toa[ENDPOINT_MAX];
};

static struct connection_info describe_connection(struct connection *c) {
  struct connection_info s = {.toa = "none"};
  resolve_toa(c);
  format_endpoint(&c->endpoints.peer, c->endpoints.peer_port, s.peer);
  format_endpoint(&c->endpoints.local, c->endpoints.local_port, s.local);
  if (c->has_toa) format_endpoint(&c->client.address, c->client.port, s.toa);
  return s;
}

static void add_json(struct buf *out, struct connection *c) {
  struct connection_info s = describe_connection(c);
  buf_print(out, "{\"server\":\"%s\",\"client\":\"%s\",\"asked\":\"%s\"", name, s.peer, s.local);
  if (!sctp) buf_print(out, ",\"toa\":\"%s\"", s.toa);
  buf_print(out, "}\n");
}

static void add_text(struct buf *out, struct connection *c) {
  struct connection_info s = describe_connection(c);
  buf_print(out, "Your ip:port : %s\nremote_addr : %s\n", c->has_toa ? s.toa : s.peer, s.peer);
  if (!sctp) buf_print(out, "toa_remote_addr : %s\n", s.toa);
  buf_print(out, "I am %s, asked at %s\n", name, s.local);
}

/* Starts a download that is rate-limited by TCP pacing. */
static void begin_download(struct connection *c, const struct http_request *r) {
  unsigned rate = DOWNLOAD_RATE;
  int buffer_bytes = 4 * DOWNLOAD_PART;
  setsockopt(c->fd, SOL_SOCKET, SO_MAX_PACING_RATE, &rate, sizeof rate);
  setsockopt(c->fd, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
  c->close_after_send = !r->keep_alive;
  c->download = r->is_head ? 0 : DOWNLOAD;
  buf_print(&c->out, "HTTP/1.1 200 OK\r\nContent-Type: application/octet-stream\r\nContent-Length: %lld\r\nX-Server: %s\r\n\r\n", DOWNLOAD, name);
}

static void handle_request(struct connection *c, const struct http_request *r) {
  struct buf body = {0};
  char accept[WS_ACCEPT + 1];
  if (r->key && ws_accept(r->key, r->key_len, accept) == 0) {
    c->websocket = 1;
    buf_print(&c->out, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: %s\r\nX-Server: %s\r\n\r\n",
              accept, name);
  } else if (has_path(r, "/json")) {
    add_json(&body, c);
    respond(c, "200 OK", "application/json", &body, r);
  } else if (has_path(r, "/big")) {
    static char big[BIG];
    memset(big, 'x', sizeof big - 1);
    big[sizeof big - 1] = '\n';
    respond(c, "200 OK", "text/plain", &(struct buf){.data = big, .len = sizeof big}, r);
  } else if (has_path(r, "/download")) {
    begin_download(c, r);
  } else {
    add_text(&body, c);
    respond(c, "200 OK", "text/plain", &body, r);
  }
  buf_free(&body);
}

/* Handles buffered WebSocket messages, each after the previous response has been sent. */
static void read_messages(struct connection *c) {
  struct ws_frame f;
  int parsed;
  while (c->out.len == 0 && !c->close_after_send && (parsed = ws_frame(c->in.data, c->in.len, &f)) != 0) {
    struct buf body = {0};
    enum ws_kind kind = parsed < 0 ? WS_CLOSE : f.kind == WS_PING ? WS_PONG : f.kind == WS_TEXT || f.kind == WS_BINARY ? (enum ws_kind)f.kind : WS_CLOSE;
    if (kind == WS_TEXT || kind == WS_BINARY) add_json(&body, c);
    if (kind == WS_PONG) ws_payload(&body, c->in.data, &f);
    ws_add(&c->out, kind, body.data, body.len);
    buf_free(&body);
    c->close_after_send = kind == WS_CLOSE;
    if (!c->close_after_send) buf_drop(&c->in, f.head + f.len);
  }
}

/* Handles buffered requests, each after the previous response has been sent. */
static void read_requests(struct connection *c) {
  while (c->out.len == 0 && !c->close_after_send && !c->websocket) {
    size_t skipped = c->body < (long long)c->in.len ? (size_t)c->body : c->in.len;
    buf_drop(&c->in, skipped);
    c->body -= (long long)skipped;
    if (c->body > 0) return;
    struct http_request r;
    int parsed = http_request(c->in.data, c->in.len, &r);
    if (parsed == 0 && c->in.len <= HEAD_MAX) return;
    if (parsed == 1) {
      handle_request(c, &r);
      buf_drop(&c->in, r.head);
      c->body = r.length;
    } else {
      respond(c, "400 Bad Request", "text/plain", &(struct buf){0}, &(struct http_request){0});
    }
  }
  if (c->websocket) read_messages(c);
}

/* Adds the next part of a download. */
static void continue_download(struct connection *c) {
  static const char part[DOWNLOAD_PART];
  size_t size = c->download < DOWNLOAD_PART ? (size_t)c->download : DOWNLOAD_PART;
  buf_add(&c->out, part, size);
  c->download -= (long long)size;
}

/* Sends output until the socket would block. Returns 0 if the connection should be closed. */
static int flush_output(struct connection *c) {
  while (c->out.len > 0) {
    ssize_t n = send(c->fd, c->out.data, c->out.len, MSG_NOSIGNAL);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return 1;
    if (n < 0) return 0;
    buf_drop(&c->out, (size_t)n);
    if (c->out.len == 0 && c->download > 0) continue_download(c);
    if (c->out.len == 0) read_requests(c);
  }
  return !c->close_after_send;
}

/* Reads and handles available input. Returns 0 if the connection should be closed. */
static int read_input(struct connection *c) {
  char data[16384];
  ssize_t n = recv(c->fd, data, sizeof data, 0);
  if (n < 0) return errno == EAGAIN || errno == EINTR;
  if (n == 0) return 0;
  c->last_activity = ++activity_counter;
  buf_add(&c->in, data, (size_t)n);
  read_requests(c);
  return flush_output(c);
}

static void evict_idlest(void) {
  struct connection *idlest = connections;
  for (size_t i = 1; i < n_connections; i++)
    if (connections[i].last_activity < idlest->last_activity) idlest = &connections[i];
  close_connection(idlest);
}

static void accept_all(int listener) {
  struct sockaddr_in6 peer, local;
  for (;;) {
    socklen_t peer_len = sizeof peer, local_len = sizeof local;
    int fd = accept4(listener, (struct sockaddr *)&peer, &peer_len, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0 && errno != EAGAIN) perror("toa: accept");
    if (fd < 0) return;
    if (getsockname(fd, (struct sockaddr *)&local, &local_len) < 0) {
      close(fd); /* already disconnected */
      continue;
    }
    if (n_connections == max_connections) evict_idlest();
    struct connection *c = &connections[n_connections++];
    *c = (struct connection){.fd = fd, .endpoints = {peer.sin6_addr, local.sin6_addr, peer.sin6_port, local.sin6_port}, .last_activity = ++activity_counter};
    resolve_toa(c);
  }
}

/* Listens on PORT or PORT@ADDRESS. */
static int listen_on(char *port) {
  struct sockaddr_in6 at = {.sin6_family = AF_INET6};
  char *address = strchr(port, '@');
  if (address) {
    struct sockaddr_storage one;
    socklen_t len;
    *address++ = 0;
    if (parse_address(address, 0, &one, &len) < 0) die("PORT@ADDRESS: expected an IPv4 or IPv6 address, not \"%s\"", address);
    if (one.ss_family == AF_INET) at.sin6_addr = map_ipv4(&((struct sockaddr_in *)&one)->sin_addr.s_addr);
    else at.sin6_addr = ((struct sockaddr_in6 *)&one)->sin6_addr;
  }
  at.sin6_port = htons((in_port_t)require_int_argument("PORT", port, 1, 65535));
  int on = 1, off = 0, fd = socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, sctp ? IPPROTO_SCTP : 0);
  served[ntohs(at.sin6_port)] = 1;
  if (fd < 0 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) < 0 ||
      setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) < 0 || bind(fd, (struct sockaddr *)&at, sizeof at) < 0 ||
      listen(fd, SOMAXCONN) < 0)
    die("port %s: %s", port, strerror(errno));
  return fd;
}

/* Raises the open file limit and returns the maximum number of concurrent connections. */
static size_t get_connection_limit(size_t listeners) {
  struct rlimit files;
  if (getrlimit(RLIMIT_NOFILE, &files) < 0) die("limit of open files: %s", strerror(errno));
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
  size_t others = listeners + OTHER_DESCRIPTORS;
  if (files.rlim_cur <= others) die("only %llu files may be open", (unsigned long long)files.rlim_cur);
  return files.rlim_cur - others < MAX_CONNECTIONS ? files.rlim_cur - others : MAX_CONNECTIONS;
}

int main(int argc, char **argv) {
  int option;
  while ((option = getopt(argc, argv, "+s")) != -1) {
    if (option != 's') return 2;
    sctp = 1;
  }
  argv += optind;
  if (argc - optind < 2) {
    fputs("usage: toa [-s] NAME PORT[@ADDRESS]...\n", stderr);
    return 2;
  }
  name = argv[0];
  if (strlen(name) > NAME_MAX_BYTES) {
    fprintf(stderr, "toa: NAME: expected at most %d characters, not \"%s\"\n", NAME_MAX_BYTES, name);
    return 2;
  }
  size_t listeners = (size_t)(argc - optind) - 1;
  max_connections = get_connection_limit(listeners);
  connections = calloc(max_connections, sizeof *connections);
  struct pollfd *polls = calloc(listeners + 1 + max_connections, sizeof *polls);
  if (!connections || !polls) die("out of memory");
  /* Open the packet socket before any client can connect. */
  if (!sctp) tap = open_tap();
  for (size_t i = 0; i < listeners; i++) polls[i] = (struct pollfd){listen_on(argv[i + 1]), POLLIN, 0};
  polls[listeners] = (struct pollfd){tap, POLLIN, 0}; /* poll ignores -1 */
  struct pollfd *connection_polls = polls + listeners + 1;
  for (;;) {
    for (size_t i = 0; i < n_connections; i++)
      connection_polls[i] = (struct pollfd){connections[i].fd, connections[i].out.len > 0 ? POLLOUT : POLLIN, 0};
    if (poll(polls, listeners + 1 + n_connections, -1) < 0) continue;
    /* Iterate backwards, because closing a connection moves the last one into its slot. */
    for (size_t i = n_connections; i-- > 0;)
      if (connection_polls[i].revents && !(connections[i].out.len > 0 ? flush_output(&connections[i]) : read_input(&connections[i]))) close_connection(&connections[i]);
    if (polls[listeners].revents) read_tap();
    for (size_t i = 0; i < listeners; i++)
      if (polls[i].revents) accept_all(polls[i].fd);
  }
}
