#define _GNU_SOURCE
#include "features.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/netlink.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "../common/die.h"

/* IPT_SO_GET_INFO and IP6T_SO_GET_INFO, with which the legacy iptables begins. */
#define XTABLES_GET_INFO 64

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
/* Skips `then` instructions if the loaded word has this value, and otherwise `otherwise`. */
#define IF(value, then, otherwise) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, then, otherwise)

/* The kernel has these interfaces, but not all that is behind them. */
static struct sock_filter filter[] = {
    LOAD(nr),
    IF(SYS_getsockopt, 0, 5),
    LOAD(args[2]),
    IF(XTABLES_GET_INFO, 0, 11),
    LOAD(args[1]),
    IF(IPPROTO_IP, 8, 0),
    IF(IPPROTO_IPV6, 7, 8),
    IF(SYS_socket, 0, 7),
    LOAD(args[0]),
    IF(AF_NETLINK, 0, 5),
    LOAD(args[2]),
    IF(NETLINK_NETFILTER, 2, 0),
    IF(NETLINK_SOCK_DIAG, 1, 0),
    IF(NETLINK_CONNECTOR, 0, 1),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
};

static int epoll_fd, listener, modules;

int watch_features(const char *modprobe) {
  struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
  int setting = open("/proc/sys/kernel/modprobe", O_WRONLY | O_CLOEXEC);
  listener = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
  modules = mkfifo(MISSING_MODULES_FIFO, 0600) < 0 ? -1 : open(MISSING_MODULES_FIFO, O_RDWR | O_CLOEXEC);
  epoll_fd = epoll_create1(EPOLL_CLOEXEC);
  if (write(setting, modprobe, strlen(modprobe)) < 0 || epoll_ctl(epoll_fd, EPOLL_CTL_ADD, listener, &(struct epoll_event){EPOLLIN, {.fd = listener}}) < 0 ||
      epoll_ctl(epoll_fd, EPOLL_CTL_ADD, modules, &(struct epoll_event){EPOLLIN, {.fd = modules}}) < 0)
    die("cannot watch for missing kernel features: %s", strerror(errno));
  close(setting);
  return epoll_fd;
}

/* Reads a file of a process as a string, which is empty on an error. Returns its length. */
static size_t read_process_file(uint32_t pid, const char *name, char *text, size_t size) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%u/%s", pid, name);
  int fd = open(path, O_RDONLY | O_CLOEXEC);
  ssize_t n = read(fd, text, size - 1);
  size_t length = n > 0 ? (size_t)n : 0;
  text[length] = 0;
  close(fd);
  return length;
}

/* Returns whether a process has a short option, alone or in a group, or the long option that begins with `prefix`. */
static int has_option(uint32_t pid, char letter, const char *prefix) {
  char words[4096];
  size_t length = read_process_file(pid, "cmdline", words, sizeof words);
  for (char *word = words; word < words + length; word += strlen(word) + 1)
    if (strncmp(word, prefix, strlen(prefix)) == 0 || (word[0] == '-' && word[1] != '-' && strchr(word, letter))) return 1;
  return 0;
}

/* Returns whether the kernel has the modules of images/uml-modules. Without them, nftables only filters bridges. */
static int has_netfilter(void) {
  struct utsname kernel;
  char path[128];
  uname(&kernel);
  snprintf(path, sizeof path, "/lib/modules/%s/updates", kernel.release);
  return access(path, F_OK) == 0;
}

static int tracks_processes(uint32_t pid) {
  char command[128];
  snprintf(command, sizeof command, "exec /usr/local/lib/lab/tracks-processes.sh %u", pid);
  return system(command) == 0;
}

/* Returns the missing feature that a system call needs, or NULL. These names must match src/deploy/kernels/missing-features.ts. */
static const char *find_feature(const struct seccomp_notif *call, const char *program) {
  if (call->data.nr == SYS_getsockopt) return "legacy iptables";
  switch (call->data.args[2]) {
    case NETLINK_SOCK_DIAG:
      /* ss ignores the kernel's error, and exits with 0. */
      return strcmp(program, "ss") == 0 && has_option(call->pid, 'K', "--k") ? "socket destruction" : NULL;
    case NETLINK_CONNECTOR:
      /* keepalived 2.1.5 tries them before it reads its configuration. */
      return strcmp(program, "keepalived") != 0 || tracks_processes(call->pid) ? "process events" : NULL;
    default:
      if (strncmp(program, "arptables", strlen("arptables")) == 0) return "arptables";
      /* keepalived runs `nft -v`, which opens its socket even then. */
      return has_netfilter() || (strcmp(program, "nft") == 0 && has_option(call->pid, 'v', "--version")) ? NULL : "netfilter";
  }
}

static void handle_system_call(void (*report)(const struct missing_feature *)) {
  struct seccomp_notif call = {0};
  char program[32], cgroup[32];
  if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) < 0) return; /* a signal has interrupted it */
  read_process_file(call.pid, "comm", program, sizeof program);
  program[strcspn(program, "\n")] = 0;
  const char *feature = find_feature(&call, program);
  if (feature) {
    struct missing_feature missing = {.pid = call.pid};
    read_process_file(call.pid, "cgroup", cgroup, sizeof cgroup);
    sscanf(cgroup, "0::/%u", &missing.container);
    snprintf(missing.text, sizeof missing.text, "%s\n%s", program, feature);
    report(&missing);
  }
  ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &(struct seccomp_notif_resp){.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE});
}

static void handle_modules(void (*report)(const struct missing_feature *)) {
  char names[4096];
  ssize_t n = read(modules, names, sizeof names - 1);
  names[n > 0 ? n : 0] = 0;
  for (char *rest = names, *name; (name = strsep(&rest, "\n")) && *name;) {
    struct missing_feature missing = {0};
    snprintf(missing.text, sizeof missing.text, "\nthe module %.128s", name);
    report(&missing);
  }
}

void handle_feature_request(void (*report)(const struct missing_feature *)) {
  struct epoll_event event;
  if (epoll_wait(epoll_fd, &event, 1, 0) <= 0) return;
  if (event.data.fd == listener) handle_system_call(report);
  else handle_modules(report);
}
