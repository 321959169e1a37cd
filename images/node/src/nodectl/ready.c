#define _GNU_SOURCE
#include "ready.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "../common/numbers.h"

/* Reads the port and the state of a socket from a line of a table; returns 1 if both are there. */
typedef int reader(const char *line, unsigned *port, unsigned *state);

static int parse_ip_socket(const char *line, unsigned *port, unsigned *state) {
  return sscanf(line, " %*u: %*[0-9A-F]:%x %*[0-9A-F]:%*x %x", port, state) == 2;
}

/* Endpoint and socket, type, state, bucket, port (net/sctp/proc.c); both families are in one table. */
static int parse_sctp_socket(const char *line, unsigned *port, unsigned *state) {
  return sscanf(line, " %*x %*x %*d %u %*d %u", state, port) == 2;
}

struct transport {
  const char *name;
  const char *tables[2];
  reader *read;
  unsigned state; /* of a listening socket (include/net/tcp_states.h); UDP shows TCP_CLOSE */
};

static const struct transport transports[] = {
    {"tcp:", {"/proc/net/tcp", "/proc/net/tcp6"}, parse_ip_socket, 0x0a},
    {"udp:", {"/proc/net/udp", "/proc/net/udp6"}, parse_ip_socket, 0x07},
    {"sctp:", {"/proc/net/sctp/eps", NULL}, parse_sctp_socket, 0x0a},
};

/* Returns the transport of a condition, and its port; or NULL. */
static const struct transport *find_transport(const char *condition, long long *port) {
  for (size_t i = 0; i < sizeof transports / sizeof *transports; i++) {
    size_t head = strlen(transports[i].name);
    if (strncmp(condition, transports[i].name, head) != 0) continue;
    const char *rest = condition + head;
    size_t len = strlen(rest);
    return parse_leading_number(rest, len, 65535, port) == len && len > 0 && *port > 0 ? &transports[i] : NULL;
  }
  return NULL;
}

static int is_listening(const struct transport *t, long long expected_port) {
  int found = 0;
  for (size_t i = 0; i < 2 && t->tables[i] && !found; i++) {
    FILE *f = fopen(t->tables[i], "re"); /* the table is absent if the kernel has no IPv6 or SCTP */
    char line[512];
    unsigned port, state;
    while (f && !found && fgets(line, sizeof line, f))
      found = t->read(line, &port, &state) && port == (unsigned)expected_port && state == t->state;
    if (f) fclose(f);
  }
  return found;
}

int is_condition(const char *text) {
  long long port;
  return *text == '/' || find_transport(text, &port) != NULL;
}

/* Returns whether a stream socket is bound to this file, and neither listens nor is connected (net/unix/af_unix.c). */
static int is_only_bound(const struct stat *file) {
  enum { ACCEPTS_CONNECTIONS = 1 << 16, UNCONNECTED = 1 };
  FILE *f = fopen("/proc/net/unix", "re");
  char line[512], path[256];
  unsigned flags, type, state;
  struct stat bound;
  int found = 0;
  while (f && !found && fgets(line, sizeof line, f))
    found = sscanf(line, "%*s %*x %*x %x %x %x %*u %255s", &flags, &type, &state, path) == 4 && type == SOCK_STREAM &&
            state == UNCONNECTED && !(flags & ACCEPTS_CONNECTIONS) && stat(path, &bound) == 0 &&
            bound.st_dev == file->st_dev && bound.st_ino == file->st_ino;
  if (f) fclose(f);
  return found;
}

/*
 * An empty file does not count: keepalived creates the PID files of all its processes before it starts any. Nor does a socket
 * that refuses connections: zebra listens only once it has read its configuration.
 */
static int is_written(const char *path) {
  struct stat file_stat;
  if (stat(path, &file_stat) != 0) return 0;
  if (S_ISSOCK(file_stat.st_mode)) return !is_only_bound(&file_stat);
  return !S_ISREG(file_stat.st_mode) || file_stat.st_size > 0;
}

int is_condition_met(const char *condition) {
  long long port;
  const struct transport *t = find_transport(condition, &port);
  return t ? is_listening(t, port) : is_written(condition);
}
