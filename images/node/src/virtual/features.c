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
#include <unistd.h>

#include "../common/die.h"

/* IPT_SO_GET_INFO and IP6T_SO_GET_INFO, with which the legacy iptables begins. */
#define XTABLES_GET_INFO 64

/* keepalived runs this command to learn the version. nft opens its socket even then. */
#define NFT_VERSION "nft\0-v"

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
/* Skips `then` instructions if the loaded word has this value, and otherwise `otherwise`. */
#define IF(value, then, otherwise) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, then, otherwise)

/* The kernel has these interfaces, but not what is behind them: nftables only filters bridges, and there are no process events. */
static struct sock_filter filter[] = {
    LOAD(nr),
    IF(SYS_getsockopt, 0, 5),
    LOAD(args[2]),
    IF(XTABLES_GET_INFO, 0, 10),
    LOAD(args[1]),
    IF(IPPROTO_IP, 7, 0),
    IF(IPPROTO_IPV6, 6, 7),
    IF(SYS_socket, 0, 6),
    LOAD(args[0]),
    IF(AF_NETLINK, 0, 4),
    LOAD(args[2]),
    IF(NETLINK_NETFILTER, 1, 0),
    IF(NETLINK_CONNECTOR, 0, 1),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
};

static int epoll_fd, listener, modules;

int watch_features(void) {
  struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
  int setting = open("/proc/sys/kernel/modprobe", O_WRONLY | O_CLOEXEC);
  listener = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
  modules = mkfifo(MISSING_MODULES_FIFO, 0600) < 0 ? -1 : open(MISSING_MODULES_FIFO, O_RDWR | O_CLOEXEC);
  epoll_fd = epoll_create1(EPOLL_CLOEXEC);
  if (write(setting, GUEST_MODPROBE, strlen(GUEST_MODPROBE)) < 0 || epoll_ctl(epoll_fd, EPOLL_CTL_ADD, listener, &(struct epoll_event){EPOLLIN, {.fd = listener}}) < 0 ||
      epoll_ctl(epoll_fd, EPOLL_CTL_ADD, modules, &(struct epoll_event){EPOLLIN, {.fd = modules}}) < 0)
    die("cannot watch for missing kernel features: %s", strerror(errno));
  close(setting);
  return epoll_fd;
}

/* Reads the first line of a descriptor as a string, which is empty on an error. Returns the result of read(2). */
static ssize_t read_line(int fd, char *text, size_t size) {
  ssize_t n = read(fd, text, size - 1);
  text[n > 0 ? n : 0] = 0;
  text[strcspn(text, "\n")] = 0;
  return n;
}

static ssize_t read_process_file(uint32_t pid, const char *name, char *text, size_t size) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%u/%s", pid, name);
  int fd = open(path, O_RDONLY | O_CLOEXEC);
  ssize_t n = read_line(fd, text, size);
  close(fd);
  return n;
}

static int read_system_call(struct missing_feature *out) {
  struct seccomp_notif call = {0};
  char program[32], cgroup[32], command[32];
  if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) < 0) return 0; /* a signal has interrupted it */
  read_process_file(call.pid, "comm", program, sizeof program);
  read_process_file(call.pid, "cgroup", cgroup, sizeof cgroup);
  int prints_version = read_process_file(call.pid, "cmdline", command, sizeof command) == sizeof NFT_VERSION && memcmp(command, NFT_VERSION, sizeof NFT_VERSION) == 0;
  sscanf(cgroup, "0::/%u", &out->container);
  snprintf(out->text, sizeof out->text, "%s\n%s", program, call.data.args[2] == NETLINK_CONNECTOR ? "process events" : "netfilter");
  ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &(struct seccomp_notif_resp){.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE});
  return !prints_version;
}

int read_missing_feature(struct missing_feature *out) {
  struct epoll_event event;
  char module[128];
  *out = (struct missing_feature){0};
  if (epoll_wait(epoll_fd, &event, 1, 0) <= 0) return 0;
  if (event.data.fd == listener) return read_system_call(out);
  read_line(modules, module, sizeof module);
  snprintf(out->text, sizeof out->text, "\nthe module %s", module);
  return 1;
}
