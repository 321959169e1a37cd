/*
 * The fabric side of node setup; see handover.h.
 *
 * nodectl fabric: PID 1 of the fabric. Listens for nodes and never accepts a connection; it gives the listening
 * socket to any process that requests it by a name in the fabric's own network namespace, which only commands in the
 * fabric can do.
 *
 * nodectl connect: connects a lab's nodes to the fabric. Reads a job from stdin:
 *
 *   TIMEOUT_MS MAX_BOOTING NODES PORTS BATCH_LENGTH
 *   NAME TOKEN FILES_LENGTH                (a line for each node)
 *   PORT                                   (a line for each port)
 *   the `ip -batch`, then each node's tar
 *
 * Receives the network namespaces of these nodes, creates the links (the batch refers to node I's namespace as descriptor
 * FIRST_NETNS_FD + I), sends the files, releases the nodes, and prints "NAME ready", "NAME failed: REASON" or "NAME late" for
 * each when it is known, then a line "-- links" and the links as `ip -json` shows them.
 *
 * Nodes are released in the job's order, MAX_BOOTING at a time. TIMEOUT_MS applies to receiving the namespaces, and
 * again from the release of each node.
 */
#define _GNU_SOURCE
#include "handover.h"
#include "job.h"
#include "nodectl.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* The first of the descriptors to which the batch refers. */
#define FIRST_NETNS_FD 100
/*
 * Maximum number of connections that have not identified themselves: beyond it, the oldest is closed. An expected node
 * identifies itself immediately.
 */
#define MAX_UNIDENTIFIED 1024
/*
 * A node counts towards MAX_BOOTING for at most this fraction of the timeout, because its setup script may be waiting
 * for a node that is still queued.
 */
#define SLOT_DIVISOR 4
/* Abstract socket from which commands in the fabric's network namespace obtain the listening socket. */
static const char BROKER_SOCKET[] = "\0lab-fabric";

enum state { QUEUED, SENDING, UNPACKING, STARTING, DONE };

struct node {
  struct job_node job;
  char *files; /* preceded by their length */
  size_t len, sent;
  int connection, netns;
  enum state state;
  long long slot_deadline_ms; /* until when it counts towards MAX_BOOTING; 0 while it is queued */
  struct line received;
};

struct job {
  long long timeout_ms;
  int max_booting, n_nodes, n_ports;
  struct node *nodes;
  char **ports;
  char *batch;
  size_t batch_len;
};

static long long now_ms(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec * 1000LL + t.tv_nsec / 1000000;
}

static socklen_t get_broker_address(struct sockaddr_un *address) {
  *address = (struct sockaddr_un){.sun_family = AF_UNIX};
  memcpy(address->sun_path, BROKER_SOCKET, sizeof BROKER_SOCKET - 1);
  return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + sizeof BROKER_SOCKET - 1);
}

int fabric_main(void) {
  struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = HANDOVER_SOCKET}, broker_address;
  socklen_t broker_len = get_broker_address(&broker_address);
  unlink(HANDOVER_SOCKET);
  int nodes = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), broker_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (nodes < 0 || bind(nodes, (struct sockaddr *)&address, sizeof address) < 0 || chmod(HANDOVER_SOCKET, 0666) < 0 || listen(nodes, 4096) < 0)
    die("%s: %s", HANDOVER_SOCKET, strerror(errno));
  if (broker_fd < 0 || bind(broker_fd, (struct sockaddr *)&broker_address, broker_len) < 0 || listen(broker_fd, 16) < 0)
    die("cannot listen for connect commands: %s", strerror(errno));
  signal(SIGCHLD, SIG_IGN); /* reap orphaned processes automatically */
  signal(SIGTERM, _exit);   /* docker stop */
  for (;;) {
    int command = accept4(broker_fd, NULL, NULL, SOCK_CLOEXEC);
    if (command < 0) continue;
    send_fd(command, "L", 1, nodes);
    close(command);
  }
}

/* Reads `len` bytes of the job, with free space in front of them. */
static char *read_bytes(FILE *from, size_t len, size_t headroom) {
  char *data = malloc(headroom + len + 1);
  if (!data) die("out of memory");
  if (fread(data + headroom, 1, len, from) != len) die("the job is truncated");
  return data;
}

static void *allocate_array(long long n, size_t size) {
  void *all = calloc((size_t)n + 1, size);
  if (!all) die("out of memory");
  return all;
}

static void read_job(FILE *from, struct job *job) {
  char line[MAX_LINE_LEN];
  struct job_head head;
  if (!fgets(line, sizeof line, from) || parse_job_head(line, &head) < 0) die("invalid job header");
  *job = (struct job){.timeout_ms = head.timeout_ms, .max_booting = (int)head.max_booting, .n_nodes = (int)head.n_nodes, .n_ports = (int)head.n_ports, .batch_len = (size_t)head.batch_len};
  job->nodes = allocate_array(job->n_nodes, sizeof *job->nodes);
  job->ports = allocate_array(job->n_ports, sizeof *job->ports);
  for (int i = 0; i < job->n_nodes; i++) {
    struct node *node = &job->nodes[i];
    node->connection = node->netns = -1;
    if (!fgets(line, sizeof line, from) || parse_job_node(line, &node->job) < 0) die("invalid node line %d in the job", i + 1);
  }
  for (int i = 0; i < job->n_ports; i++) {
    job->ports[i] = allocate_array(IFNAMSIZ, 1);
    if (!fgets(line, sizeof line, from) || parse_job_port(line, job->ports[i]) < 0) die("invalid port line %d in the job", i + 1);
  }
  job->batch = read_bytes(from, job->batch_len, 0);
  for (int i = 0; i < job->n_nodes; i++) {
    struct node *node = &job->nodes[i];
    char length[32];
    size_t length_len = (size_t)snprintf(length, sizeof length, "%lld\n", node->job.files_len);
    node->files = read_bytes(from, (size_t)node->job.files_len, length_len);
    memcpy(node->files, length, length_len);
    node->len = length_len + (size_t)node->job.files_len;
  }
}

/*
 * Returns whether a descriptor is a network namespace. Checks its name, because a file system controlled by the node
 * could fake stat and ioctl results.
 */
static int is_netns(int fd) {
  char path[64], name[64] = {0};
  snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
  return readlink(path, name, sizeof name - 1) > 0 && strncmp(name, "net:[", 5) == 0;
}

/* Returns the node whose network namespace has arrived over a connection; NULL if it is none of the job's nodes. */
static struct node *identify_node(struct job *job, int connection) {
  char token[TOKEN_LEN + 1] = {0};
  int fd;
  ssize_t n = recv_fd(connection, token, TOKEN_LEN, &fd, MSG_DONTWAIT);
  if (n == TOKEN_LEN && fd >= 0 && is_netns(fd))
    for (int i = 0; i < job->n_nodes; i++) {
      struct node *node = &job->nodes[i];
      if (node->connection >= 0 || strcmp(node->job.token, token) != 0) continue;
      node->connection = connection;
      node->netns = fd;
      return node;
    }
  if (fd >= 0) close(fd);
  return NULL;
}

#define BROKER_TIMEOUT_MS 5000
#define BROKER_POLL_MS 10

/* A command can start before the fabric's init process listens, most easily in virtual time. Returns whether it connected. */
static int connect_to_broker(int broker) {
  struct sockaddr_un address;
  socklen_t len = get_broker_address(&address);
  for (int waited_ms = 0; connect(broker, (struct sockaddr *)&address, len) < 0; waited_ms += BROKER_POLL_MS) {
    if (errno != ECONNREFUSED || waited_ms >= BROKER_TIMEOUT_MS) return 0;
    poll(NULL, 0, BROKER_POLL_MS);
  }
  return 1;
}

static int get_listening_socket(void) {
  char byte;
  int nodes = -1, broker = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (broker < 0 || !connect_to_broker(broker) || recv_fd(broker, &byte, 1, &nodes, 0) != 1 || nodes < 0)
    die("the fabric's init process did not respond");
  close(broker);
  fcntl(nodes, F_SETFL, O_NONBLOCK);
  return nodes;
}

/*
 * Receives the network namespace of each node in the job. Drops other connections after reading only their token.
 * Returns the number of nodes that timed out.
 */
static int collect_namespaces(struct job *job) {
  int nodes = get_listening_socket(), missing = job->n_nodes, n = 0;
  int unidentified[MAX_UNIDENTIFIED];
  struct pollfd p[MAX_UNIDENTIFIED + 1];
  long long deadline_ms = now_ms() + job->timeout_ms;
  while (missing > 0 && now_ms() < deadline_ms) {
    p[0] = (struct pollfd){nodes, POLLIN, 0};
    for (int i = 0; i < n; i++) p[i + 1] = (struct pollfd){unidentified[i], POLLIN, 0};
    if (poll(p, (nfds_t)n + 1, 50) < 0) continue;
    int n_remaining = 0;
    for (int i = 0; i < n; i++) {
      short events = p[i + 1].revents;
      if (!events) unidentified[n_remaining++] = unidentified[i];
      else if (!(events & POLLHUP) && identify_node(job, unidentified[i])) missing--;
      else close(unidentified[i]);
    }
    n = n_remaining;
    for (int s; p[0].revents && (s = accept4(nodes, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK)) >= 0;) {
      if (n == MAX_UNIDENTIFIED) {
        close(unidentified[0]);
        memmove(unidentified, unidentified + 1, (size_t)--n * sizeof *unidentified);
      }
      unidentified[n++] = s;
    }
  }
  for (int i = 0; i < n; i++) close(unidentified[i]);
  close(nodes);
  return missing;
}

static void make_links(struct job *job) {
  int in[2], status;
  if (pipe2(in, O_CLOEXEC) < 0) die("pipe: %s", strerror(errno));
  pid_t pid = fork();
  if (pid < 0) die("fork: %s", strerror(errno));
  if (pid == 0) {
    char *argv[] = {"ip", "-batch", "-", NULL};
    dup2(in[0], 0);
    /* First move everything away from the numbers to which the batch refers. */
    for (int i = 0; i < job->n_nodes; i++)
      if ((job->nodes[i].netns = fcntl(job->nodes[i].netns, F_DUPFD_CLOEXEC, FIRST_NETNS_FD + job->n_nodes)) < 0) die("too many nodes: %s", strerror(errno));
    for (int i = 0; i < job->n_nodes; i++)
      if (dup2(job->nodes[i].netns, FIRST_NETNS_FD + i) < 0) die("too many nodes: %s", strerror(errno));
    unblock_signals();
    exec_or_exit(argv);
  }
  close(in[0]);
  write_all(in[1], job->batch, job->batch_len);
  close(in[1]);
  while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {}
  for (int i = 0; i < job->n_nodes; i++) close(job->nodes[i].netns);
  if (status != 0) exit(1); /* ip has already printed the error */
}

/* Removes ports of an earlier node with the same name: the kernel takes time to clean up after a killed one. */
static void remove_old_ports(struct job *job) {
  for (int i = 0; i < job->n_ports; i++) {
    if (if_nametoindex(job->ports[i]) == 0) continue;
    pid_t pid = fork();
    if (pid < 0) die("fork: %s", strerror(errno));
    if (pid == 0) {
      char *argv[] = {"ip", "link", "del", "dev", job->ports[i], NULL};
      close(2); /* the port may disappear concurrently */
      exec_or_exit(argv);
    }
    while (waitpid(pid, NULL, 0) < 0 && errno == EINTR) {}
  }
}

static void finish(struct node *node, const char *message) {
  printf("%s %s\n", node->job.name, message);
  node->state = DONE;
  close(node->connection);
}

/* Reads a node's messages, a line at a time. */
static void read_node_messages(struct node *node) {
  char message[MAX_LINE_LEN];
  int fd, parsed = 0;
  ssize_t n = recv_fd(node->connection, node->received.text + node->received.len, sizeof node->received.text - node->received.len, &fd, MSG_DONTWAIT);
  if (fd >= 0) close(fd);
  if (n < 0 && (errno == EAGAIN || errno == EINTR)) return;
  if (n > 0) node->received.len += (size_t)n;
  while (node->state != DONE && (parsed = pop_line(&node->received, message)) > 0) {
    if (node->state == UNPACKING && strcmp(message, "unpacked") == 0) {
      node->state = STARTING;
      send(node->connection, "g", 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    } else if (strncmp(message, "failed: ", 8) == 0 || (node->state == STARTING && strcmp(message, "ready") == 0)) {
      finish(node, message);
    } else {
      finish(node, "failed: unexpected message from its init process");
    }
  }
  if (node->state == DONE) return;
  if (parsed < 0) finish(node, "failed: unexpected message from its init process");
  else if (n <= 0) finish(node, "failed: its container exited");
}

/* Lets queued nodes boot, as far as the limit allows. Returns how many. */
static int admit_nodes(struct job *job, long long time_ms) {
  int booting = 0, admitted = 0;
  for (int i = 0; i < job->n_nodes; i++) booting += job->nodes[i].state != DONE && time_ms < job->nodes[i].slot_deadline_ms;
  for (int i = 0; i < job->n_nodes && booting + admitted < job->max_booting; i++) {
    struct node *node = &job->nodes[i];
    if (node->state != QUEUED) continue;
    node->state = SENDING;
    node->slot_deadline_ms = time_ms + job->timeout_ms / SLOT_DIVISOR;
    admitted++;
  }
  return admitted;
}

/* Sends the files to each node, releases it, and reports the result. */
static void start_nodes(struct job *job) {
  struct pollfd *p = allocate_array(job->n_nodes, sizeof *p);
  long long deadline_ms = 0;
  for (;;) {
    long long time_ms = now_ms();
    int left = 0;
    /* Earlier nodes get the new deadline too: they may have been waiting for this one. */
    if (admit_nodes(job, time_ms) > 0) deadline_ms = time_ms + job->timeout_ms;
    for (int i = 0; i < job->n_nodes; i++) {
      struct node *node = &job->nodes[i];
      p[i] = (struct pollfd){node->state == DONE ? -1 : node->connection, (short)(POLLIN | (node->state == SENDING ? POLLOUT : 0)), 0};
      left += node->state != DONE;
    }
    if (left == 0 || time_ms >= deadline_ms) break;
    if (poll(p, (nfds_t)job->n_nodes, 50) < 0) continue;
    for (int i = 0; i < job->n_nodes; i++) {
      struct node *node = &job->nodes[i];
      if (p[i].revents & POLLOUT) {
        ssize_t n = send(node->connection, node->files + node->sent, node->len - node->sent, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (n > 0) node->sent += (size_t)n;
        if (node->sent == node->len) node->state = UNPACKING;
      }
      if (p[i].revents & (POLLIN | POLLHUP | POLLERR)) read_node_messages(node);
    }
  }
  for (int i = 0; i < job->n_nodes; i++)
    if (job->nodes[i].state != DONE) finish(&job->nodes[i], "late");
  free(p);
}

int connect_main(void) {
  char *links[] = {"ip", "-json", "link", "show", NULL};
  static struct job job;
  setvbuf(stdout, NULL, _IOLBF, 0);
  signal(SIGPIPE, SIG_IGN);
  read_job(stdin, &job);
  if (collect_namespaces(&job) > 0) {
    for (int i = 0; i < job.n_nodes; i++)
      if (job.nodes[i].connection < 0) finish(&job.nodes[i], "failed: it did not connect to the fabric");
    return 0;
  }
  remove_old_ports(&job);
  make_links(&job);
  if (offload_main(job.n_ports, job.ports) != 0) return 1;
  start_nodes(&job);
  puts("-- links");
  fflush(stdout);
  exec_or_exit(links);
}
