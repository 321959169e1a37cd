/*
 * Usage: responder [-t | -s] [-r RULES] NAME (PORT[@ADDRESS] | SOCKET)...
 *
 * A server that stands in for any other. It detects the protocol of each connection (session.c): a PROXY header, TLS, and
 * then HTTP/1, HTTP/2, FastCGI, uwsgi or SCGI, or the health check of a mail server, database or directory. Its responses
 * have the headers X-Lab-Server, with its NAME, and X-Lab-Server-Address, with the local endpoint.
 *
 *   /json      for checks: "client" is the peer, and "proxy" and "toa" are the client that it has passed on
 *   /big       60,000 bytes
 *   /download  with -t or -s: one terabyte at 100 kB/s, so effectively endless
 *   others     the file in /var/www/html, or else text in the format of the lab's nginx
 *
 * Clients can upgrade to WebSocket on any path. Each message gets the /json response.
 *
 *   -r  a file with further pages, greetings and replies (rules.h)
 *   -t  read the client's address from TOA (toa.h). Without that option, it is `none`
 *   -s  use SCTP. An SCTP server advertises all its bound addresses and the client may use any of them, so bind only to
 *       the address that clients connect to
 *
 * SOCKET is the absolute path of a Unix socket, which any user may connect to. The server leaves a port to a program that
 * already listens there.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "../common/clients.h"
#include "../common/die.h"
#include "../common/numbers.h"
#include "rules.h"
#include "toa.h"

#define NAME_MAX_BYTES 255
/* Bytes per second and the send buffer of /download. */
#define DOWNLOAD_RATE 100000
#define DOWNLOAD_BUFFER_BYTES 65536
/* Connection limit, unless the system's is lower. At the limit, the longest-idle connection is closed. */
#define MAX_CONNECTIONS 16384
/* Descriptors that are not connections: standard ones, the packet socket, one that is being accepted. */
#define OTHER_DESCRIPTORS 16

struct connection {
  int fd;
  struct endpoints endpoints;
  unsigned long long last_activity; /* value of activity_counter at the last read */
  long long greeting_ms;            /* when to greet a silent client; 0 for never */
  int is_sending, is_paced;
  struct session session;
};

static const char *name;
static unsigned char served[65536]; /* by port */
static int tap = -1, sctp;
static unsigned long long activity_counter;
static struct connection **connections;
static size_t n_connections, max_connections;
/* Has the listeners. There may be thousands, which poll would scan for every event. */
static int listeners_epoll;
enum { TAP_POLL, LISTENERS_POLL, FIXED_POLLS };
/* These, and then the connections. */
static struct pollfd *polls;

static long long now_ms(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec * 1000LL + t.tv_nsec / 1000000;
}

static void resolve_toa(struct connection *c) {
  struct client client;
  if (strcmp(c->session.toa, "none") != 0) return;
  read_tap(tap, served);
  if (find_client(&c->endpoints, &client) == 0) format_endpoint(&client.address, client.port, c->session.toa);
}

static void close_connection(size_t i) {
  struct connection *c = connections[i];
  if (tap >= 0) forget_client(&c->endpoints);
  close(c->fd);
  session_free(&c->session);
  free(c);
  connections[i] = connections[--n_connections];
}

/* Sends output until the socket would block. Returns 0 if the connection should be closed. */
static int flush_output(struct connection *c) {
  for (struct buf *out; (c->is_sending = (out = session_output(&c->session))->len > 0);) {
    if (c->session.download > 0 && !c->is_paced++) {
      setsockopt(c->fd, SOL_SOCKET, SO_MAX_PACING_RATE, &(unsigned){DOWNLOAD_RATE}, sizeof(unsigned));
      setsockopt(c->fd, SOL_SOCKET, SO_SNDBUF, &(int){DOWNLOAD_BUFFER_BYTES}, sizeof(int));
    }
    ssize_t n = send(c->fd, out->data, out->len, MSG_NOSIGNAL);
    if (n < 0) return errno == EAGAIN || errno == EINTR;
    buf_drop(out, (size_t)n);
  }
  return !session_is_over(&c->session);
}

static void schedule_greeting(struct connection *c) {
  const struct rule *greeting = session_is_silent(&c->session) ? find_rule(&c->session, RULE_GREETING) : NULL;
  c->greeting_ms = greeting ? now_ms() + atoi(greeting->args[1].data) : 0;
}

/* Reads and handles available input. Returns 0 if the connection should be closed. */
static int read_input(struct connection *c) {
  static char data[65536];
  ssize_t n = recv(c->fd, data, sizeof data, 0);
  if (n < 0) return errno == EAGAIN || errno == EINTR;
  if (n == 0) return 0;
  c->last_activity = ++activity_counter;
  resolve_toa(c);
  session_receive(&c->session, data, (size_t)n);
  int stays_open = flush_output(c);
  schedule_greeting(c);
  return stays_open;
}

static int send_greeting(struct connection *c) {
  c->greeting_ms = 0;
  session_greet(&c->session);
  return flush_output(c);
}

static void evict_idlest(void) {
  size_t idlest = 0;
  for (size_t i = 1; i < n_connections; i++)
    if (connections[i]->last_activity < connections[idlest]->last_activity) idlest = i;
  close_connection(idlest);
}

union socket_address {
  struct sockaddr any;
  struct sockaddr_in v4;
  struct sockaddr_in6 v6;
  struct sockaddr_un local;
  struct sockaddr_storage storage;
};

static struct in6_addr get_ip_address(const union socket_address *a) {
  return a->any.sa_family == AF_INET ? map_ipv4(&a->v4.sin_addr.s_addr) : a->v6.sin6_addr;
}

static void describe_endpoints(struct connection *c, const union socket_address *peer, const union socket_address *local) {
  struct session *s = &c->session;
  if (local->any.sa_family == AF_UNIX) {
    strcpy(s->peer, "unix:");
    memcpy(s->address, local->local.sun_path, sizeof s->address - 1);
    memcpy(s->local, s->address, sizeof s->local);
    return;
  }
  /* The port has the same offset in both families. */
  c->endpoints = (struct endpoints){get_ip_address(peer), get_ip_address(local), peer->v4.sin_port, local->v4.sin_port};
  format_endpoint(&c->endpoints.peer, c->endpoints.peer_port, s->peer);
  format_endpoint(&c->endpoints.local, c->endpoints.local_port, s->local);
  s->port = ntohs(c->endpoints.local_port);
  const char *address = s->local + (*s->local == '[');
  memcpy(s->address, address, strcspn(address, address == s->local ? ":" : "]"));
}

static void accept_connection(int listener) {
  union socket_address peer = {0}, local = {0};
  int fd = accept4(listener, &peer.any, &(socklen_t){sizeof peer}, SOCK_NONBLOCK | SOCK_CLOEXEC);
  if (fd < 0 && errno != EAGAIN) perror("responder: accept");
  if (fd < 0) return;
  if (getsockname(fd, &local.any, &(socklen_t){sizeof local}) < 0) {
    close(fd); /* already disconnected */
    return;
  }
  if (n_connections == max_connections) evict_idlest();
  struct connection *c = connections[n_connections++] = malloc(sizeof *c);
  if (!c) die("out of memory");
  *c = (struct connection){.fd = fd, .last_activity = ++activity_counter, .session = {.server = name, .is_lab_app = sctp || tap >= 0}};
  describe_endpoints(c, &peer, &local);
  const struct rule *server = find_rule(&c->session, RULE_SERVER);
  if (server) c->session.server = server->args[0].data;
  if (tap >= 0) strcpy(c->session.toa, "none");
  resolve_toa(c);
  schedule_greeting(c);
}

static void accept_connections(void) {
  struct epoll_event ready[64];
  int count = epoll_wait(listeners_epoll, ready, sizeof ready / sizeof *ready, 0);
  for (int i = 0; i < count; i++) accept_connection(ready[i].data.fd);
}

static void listen_at(const union socket_address *at, socklen_t len, const char *label) {
  int on = 1, family = at->any.sa_family, fd = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, sctp ? IPPROTO_SCTP : 0);
  if (fd < 0) die("%s: %s", label, strerror(errno));
  if (family == AF_INET6) setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){!sctp}, sizeof(int));
  if (family != AF_UNIX && !sctp) {
    /* The address may be a VIP that another node has. */
    setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof on);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  }
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (bind(fd, &at->any, len) == 0 && listen(fd, SOMAXCONN) == 0) {
    if (epoll_ctl(listeners_epoll, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN, {.fd = fd}}) < 0) die("%s: %s", label, strerror(errno));
    return;
  }
  if (errno != EADDRINUSE) die("%s: %s", label, strerror(errno));
  fprintf(stderr, "responder: another program listens on %s\n", label);
  close(fd);
}

static void listen_on_socket(const char *path) {
  union socket_address at = {.local.sun_family = AF_UNIX};
  if (strlen(path) >= sizeof at.local.sun_path) die("SOCKET: expected fewer than %zu characters, not \"%s\"", sizeof at.local.sun_path, path);
  for (size_t i = 0; path[i]; i++) {
    if (path[i] == '/' && i > 0) mkdir(at.local.sun_path, 0755);
    at.local.sun_path[i] = path[i];
  }
  /* A socket's file outlasts its program. */
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (connect(fd, &at.any, sizeof at.local) < 0 && errno == ECONNREFUSED) unlink(path);
  close(fd);
  umask(0111);
  listen_at(&at, sizeof at.local, path);
  umask(0);
}

/* Listens on PORT or PORT@ADDRESS. Scripts that list sockets expect a socket for each family, as most servers have. */
static void listen_on_port(char *text) {
  char *address = strchr(text, '@');
  if (address) *address++ = 0;
  unsigned short port = (unsigned short)require_int_argument("PORT", text, 1, 65535);
  const char *addresses[] = {address ? address : "::", address || sctp ? NULL : "0.0.0.0", NULL};
  served[port] = 1;
  for (const char **a = addresses; *a; a++) {
    union socket_address at;
    socklen_t len;
    if (parse_address(*a, port, &at.storage, &len) < 0) die("PORT@ADDRESS: expected an IPv4 or IPv6 address, not \"%s\"", *a);
    listen_at(&at, len, text);
  }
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

static void handle_events(void) {
  struct pollfd *connection_polls = polls + FIXED_POLLS;
  long long next_ms = 0;
  for (size_t i = 0; i < n_connections; i++) {
    const struct connection *c = connections[i];
    connection_polls[i] = (struct pollfd){c->fd, c->is_sending ? POLLOUT : POLLIN, 0};
    if (c->greeting_ms && (!next_ms || c->greeting_ms < next_ms)) next_ms = c->greeting_ms;
  }
  /* A client is silent only if a poll that began after its deadline finds nothing: this process may have stalled. */
  long long time_ms = next_ms ? now_ms() : 0;
  if (poll(polls, FIXED_POLLS + n_connections, !next_ms ? -1 : next_ms > time_ms ? (int)(next_ms - time_ms) : 0) < 0) return;
  /* Iterate backwards, because closing a connection moves the last one into its slot. */
  for (size_t i = n_connections; i-- > 0;) {
    struct connection *c = connections[i];
    if (connection_polls[i].revents ? !(c->is_sending ? flush_output(c) : read_input(c)) : c->greeting_ms && c->greeting_ms <= time_ms && !send_greeting(c))
      close_connection(i);
  }
  if (polls[TAP_POLL].revents) read_tap(tap, served);
  if (polls[LISTENERS_POLL].revents) accept_connections();
}

int main(int argc, char **argv) {
  static struct buf rules;
  int option, reads_toa = 0;
  while ((option = getopt(argc, argv, "+str:")) != -1) {
    if (option == 's') sctp = 1;
    else if (option == 't') reads_toa = 1;
    else if (option != 'r') return 2;
    else if (read_file(optarg, &rules) < 0) die("%s: %s", optarg, strerror(errno));
  }
  argv += optind;
  if (argc - optind < 2) {
    fputs("usage: responder [-t | -s] [-r RULES] NAME (PORT[@ADDRESS] | SOCKET)...\n", stderr);
    return 2;
  }
  name = *argv++;
  if (strlen(name) > NAME_MAX_BYTES) {
    fprintf(stderr, "responder: NAME: expected at most %d characters, not \"%s\"\n", NAME_MAX_BYTES, name);
    return 2;
  }
  buf_add(&rules, "", 1);
  add_rules(rules.data);
  size_t max_listeners = 2 * (size_t)argc;
  max_connections = get_connection_limit(max_listeners);
  connections = calloc(max_connections, sizeof *connections);
  polls = calloc(FIXED_POLLS + max_connections, sizeof *polls);
  if (!connections || !polls) die("out of memory");
  umask(0);
  /* Open the packet socket before any client can connect. poll ignores -1. */
  if (reads_toa) tap = open_tap();
  if ((listeners_epoll = epoll_create1(EPOLL_CLOEXEC)) < 0) die("epoll: %s", strerror(errno));
  polls[TAP_POLL] = (struct pollfd){tap, POLLIN, 0};
  polls[LISTENERS_POLL] = (struct pollfd){listeners_epoll, POLLIN, 0};
  for (; *argv; argv++) **argv == '/' ? listen_on_socket(*argv) : listen_on_port(*argv);
  for (;;) handle_events();
}
