/*
 * idle.so is preloaded into DPVS. It lets idle polling threads sleep and keeps LACP alive on idle bonds. It also
 * initializes OpenSSL at startup.
 *
 * Each polling thread normally occupies a full CPU, which starves other directors, clients, servers, VRRP and other
 * labs. With this library, an idle director with two polling threads uses 6% of one CPU on a two-CPU host.
 *
 * DPDK invokes a callback after each poll of a receive queue. Once all of a thread's queues have been empty for a
 * while, the callback blocks until one of their packet sockets is readable or max_sleep elapses. The main thread sleeps
 * the same way in accept(), which it uses to poll its control socket. Both sleep synchronously within the polling loop,
 * so no signals, timers or locks are needed.
 *
 * DPDK sends LACP frames with a bond's next transmit burst, and requires a burst, even an empty one, every 100 ms. An
 * idle DPVS sends none, so its partner drops the bond. This library sends empty bursts, even when LAB_IDLE=poll
 * disables sleeping.
 *
 * Limitations:
 * - Timers, inter-thread messages and redirected packets are delayed by up to max_sleep plus the wake-up latency.
 *   iftraf counts main loop iterations, so its periods get longer.
 * - Only threads that poll net_af_packet or net_virtio ports (directly or as bond slaves) sleep. A virtio NIC has no
 *   socket to wake the thread, so its packets are also delayed by up to max_sleep.
 * - DPVS must export DPDK's symbols, as it does when linked with `pkg-config --static --libs libdpdk` from DPDK 24.11.
 *   Otherwise the workers keep polling and a warning is printed. Empty bursts require DPDK 24.11.
 * - Only a program named dpvs is affected, because others may inherit LD_PRELOAD.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/*
 * The DPVS clock advances by at most one 1 ms tick each time it services its timers: once per loop iteration, and at
 * most once per `schedule_interval` (timer_defs, in us). So run more iterations between two sleeps than a sleep has
 * ticks. With an interval of 1, the clock then catches up after delays.
 */
struct pace {
  struct timespec max_sleep;
  /* Applies while the main thread serves dpip or ipvsadm. It spins until each worker has replied to each message. */
  struct timespec max_sleep_in_request;
  unsigned main_loops_per_sleep;
  /* Whether the main thread looks at its control socket only when it sleeps, which saves the other system calls. */
  int accepts_after_sleep;
};

/* With 2 iterations, the clock of the main thread falls behind on a busy host. */
static const struct pace NATIVE_PACE = {{.tv_nsec = 700000}, {.tv_nsec = 50000}, 4, 0};
/* With virtio the CPU is emulated, and waking up at the native pace would take half of it. */
static const struct pace EMULATED_PACE = {{.tv_nsec = 4000000}, {.tv_nsec = 4000000}, 10, 0};
/* On a blank node, each system call and each wake-up is a switch between processes of the host. */
static const struct pace MACHINE_PACE = {{.tv_nsec = 10000000}, {.tv_nsec = 200000}, 50, 1};
static const struct pace *pace = &NATIVE_PACE;

/*
 * Consecutive empty polls before a worker sleeps. Must exceed the thread's queue count, so that all queues are drained
 * and all packets sent, and must cover the jobs that DPVS runs only every 100th iteration.
 */
enum { EMPTY_POLLS_BEFORE_SLEEP = 200, SOCKETS_MAX = 64 };

/* Polls of a bond's queue between empty bursts (roughly one millisecond). */
enum { BOND_POLLS = 200 };

enum { PORTS_MAX = 256, DESCRIPTORS_MAX = 1024 };

/* The sockets of the queues that a thread polls. */
struct sleeper {
  unsigned empty; /* polls in a row */
  unsigned count;
  struct pollfd sockets[SOCKETS_MAX];
};

static __thread struct sleeper self;

/* The leading fields of struct rte_eth_dev_info in DPDK 24.11, padded beyond its real size. */
struct device_info {
  void *device;
  const char *driver;
  unsigned interface; /* its index; 0 for none */
  char rest[4096];
};

/* An entry of rte_eth_fp_ops of DPDK 24.11 (rte_ethdev_core.h), one for each port. */
struct bursts {
  void *receive[8];
  void **send_queues;
  void *send_callbacks;
  uint16_t (*send)(void *queue, void **packets, uint16_t count);
  void *others[5];
};

typedef uint16_t after_poll_function(uint16_t port, uint16_t queue, void **packets, uint16_t count, uint16_t max,
                                     void *socket);

/* DPDK's functions; null where the program does not export them. */
static int (*is_valid_port)(uint16_t port);
static int (*get_info)(uint16_t port, struct device_info *info);
static const void *(*add_rx_callback)(uint16_t port, uint16_t queue, after_poll_function *function, void *socket);
static int (*bond_mode)(uint16_t port);
static const char *(*version)(void);
static const struct bursts *bursts;
static pthread_t main_thread;
static int is_dpvs, sleep_enabled;
static atomic_int is_serving_request;

__attribute__((constructor)) static void initialize(void) {
  main_thread = pthread_self();
  is_dpvs = strcmp(program_invocation_short_name, "dpvs") == 0;
  is_valid_port = dlsym(RTLD_DEFAULT, "rte_eth_dev_is_valid_port");
  get_info = dlsym(RTLD_DEFAULT, "rte_eth_dev_info_get");
  add_rx_callback = dlsym(RTLD_DEFAULT, "rte_eth_add_rx_callback");
  bond_mode = dlsym(RTLD_DEFAULT, "rte_eth_bond_mode_get");
  version = dlsym(RTLD_DEFAULT, "rte_version");
  bursts = dlsym(RTLD_DEFAULT, "rte_eth_fp_ops");
  const char *idle = getenv("LAB_IDLE");
  sleep_enabled = !idle || strcmp(idle, "poll") != 0;
  if (access("/lab/machine", F_OK) == 0) pace = &MACHINE_PACE;
}

/* Blocks until a socket is readable or max_sleep elapses. Returns whether one is readable. */
static int sleep_until_readable(struct pollfd *sockets, unsigned count) {
  const struct timespec *timeout = is_serving_request ? &pace->max_sleep_in_request : &pace->max_sleep;
  if (ppoll(sockets, count, timeout, NULL) <= 0) return 0;
  for (struct pollfd *s = sockets; s < sockets + count; s++) {
    /* Clear the pending error from an interface that went down; otherwise ppoll would always return immediately. */
    int error;
    if (s->revents & POLLERR) getsockopt(s->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error});
    /* ppoll ignores a socket that DPDK has closed from now on. */
    if (s->revents & POLLNVAL) s->fd = -1;
  }
  return 1;
}

/*
 * Asks for the shortest time slice, with which a worker that wakes up preempts the spinning main thread instead of
 * waiting for the next tick (sched_runtime in sched_setattr(2)). Linux ignores the value before 6.12.
 */
static void request_short_slice(void) {
  struct {
    uint32_t size, policy;
    uint64_t flags;
    int32_t nice;
    uint32_t priority;
    uint64_t runtime_ns, deadline_ns, period_ns;
  } attributes = {.size = sizeof attributes, .policy = SCHED_OTHER, .runtime_ns = 100000};
  syscall(SYS_sched_setattr, 0, &attributes, 0);
}

/* Adds a socket to this thread's poll set, ignoring -1 and duplicates. Returns 0 if the set is full. */
static int add_socket(int socket) {
  if (socket < 0) return 1;
  for (unsigned i = 0; i < self.count; i++)
    if (self.sockets[i].fd == socket) return 1;
  if (self.count == SOCKETS_MAX) return 0;
  if (self.count == 0) request_short_slice();
  self.sockets[self.count++] = (struct pollfd){.fd = socket, .events = POLLIN};
  return 1;
}

/* DPDK calls this after each poll of a queue, in the thread that polls it, with the packets received. */
static uint16_t after_poll(uint16_t port, uint16_t queue, void **packets, uint16_t count, uint16_t max, void *socket) {
  (void)port, (void)queue, (void)packets, (void)max;
  /* A thread with too many queues never sleeps. */
  if (count > 0 || !add_socket((int)(intptr_t)socket)) {
    self.empty = 0;
  } else if (++self.empty >= EMPTY_POLLS_BEFORE_SLEEP) {
    sleep_until_readable(self.sockets, self.count);
    self.empty = 0;
  }
  return count;
}

/* DPDK calls this after each poll of a bond's queue, in the thread that sends on the queue with the same number. */
static uint16_t after_bond_poll(uint16_t port, uint16_t queue, void **packets, uint16_t count, uint16_t max, void *none) {
  static __thread unsigned polls[PORTS_MAX];
  (void)packets, (void)max, (void)none;
  if (++polls[port] % BOND_POLLS == 0) bursts[port].send(bursts[port].send_queues[queue], NULL, 0);
  return count;
}

/* Finds the packet socket of a queue, or -1: the driver makes one for each queue of an interface, in their order. */
static int find_queue_socket(unsigned interface, unsigned queue) {
  for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
    struct sockaddr_ll address = {0};
    if (getsockname(fd, (struct sockaddr *)&address, &(socklen_t){sizeof address}) != 0) continue;
    if (address.sll_family != AF_PACKET || address.sll_ifindex != (int)interface) continue;
    if (queue-- == 0) return fd;
  }
  return -1;
}

/* Registers after_poll on each queue of an af_packet or virtio port. Returns the number of queues. */
static unsigned watch_port(uint16_t port) {
  struct device_info info = {0};
  unsigned queue = 0;
  if (!is_valid_port(port) || get_info(port, &info) != 0) return 0;
  const int is_virtio = strcmp(info.driver, "net_virtio") == 0;
  if (!is_virtio && info.interface == 0) return 0;
  if (is_virtio) pace = &EMULATED_PACE;
  for (int fd = -1; is_virtio || (fd = find_queue_socket(info.interface, queue)) >= 0; queue++)
    if (!add_rx_callback(port, queue, after_poll, (void *)(intptr_t)fd)) break;
  return queue;
}

/* Registers after_bond_poll on each queue of a bond. */
static void watch_bond(uint16_t port) {
  for (uint16_t queue = 0; add_rx_callback(port, queue, after_bond_poll, NULL); queue++) {
  }
}

/* Records the LACP status for test reports. */
static void write_lacp_status(const char *status) {
  FILE *file = fopen("/run/dpvs.lacp", "w");
  if (!file) return;
  fprintf(file, "%s\n", status);
  fclose(file);
}

static void watch_ports(void) {
  unsigned queues = 0, bonds = 0;
  const int can_inspect_ports = is_valid_port && get_info && add_rx_callback;
  const int can_send = can_inspect_ports && bursts && version && strncmp(version(), "DPDK 24.11", 10) == 0;
  for (uint16_t port = 0; port < PORTS_MAX; port++) {
    const int uses_lacp = is_valid_port && bond_mode && is_valid_port(port) && bond_mode(port) == 4;
    bonds += uses_lacp;
    if (uses_lacp && can_send) watch_bond(port);
    if (can_inspect_ports && sleep_enabled) queues += watch_port(port);
  }
  if (bonds > 0) write_lacp_status(can_send ? "LACP by an empty burst on idle bonds" : "no LACP on idle bonds: DPDK is not 24.11");
  if (sleep_enabled && queues == 0) fputs("idle: cannot monitor any queue; DPVS workers will poll continuously\n", stderr);
}

/*
 * Full-NAT derives sequence numbers from SHA1(), whose first call initializes OpenSSL 3. On an emulated CPU, that would
 * block the worker, and the VRRP adverts that it sends, for 300 ms at the first connection after a failover.
 */
static void initialize_openssl(void) {
  unsigned char *(*sha1)(const void *data, size_t length, unsigned char *digest) = dlsym(RTLD_DEFAULT, "SHA1");
  if (sha1) sha1("", 0, (unsigned char[20]){0});
}

/*
 * The main thread calls this on its non-blocking control socket in every loop iteration. All ports are set up by the
 * first call.
 */
int accept(int fd, __SOCKADDR_ARG address, socklen_t *restrict length) {
  static unsigned iterations, watched;
  if (!is_dpvs || !pthread_equal(pthread_self(), main_thread)) return accept4(fd, address, length, 0);
  if (!watched) {
    watch_ports();
    initialize_openssl();
    watched = 1;
  }
  is_serving_request = 0;
  const int sleeps = sleep_enabled && ++iterations % pace->main_loops_per_sleep == 0;
  const int has_client = sleeps && sleep_until_readable(&(struct pollfd){.fd = fd, .events = POLLIN}, 1);
  if (sleep_enabled && pace->accepts_after_sleep && !has_client) {
    errno = EAGAIN;
    return -1;
  }
  const int client = accept4(fd, address, length, 0);
  is_serving_request = client >= 0;
  return client;
}
