/*
 * Usage: guest-watch
 *
 * The first process of a node's own User-Mode Linux. Executes guest-init, and leaves a child that says what the node's
 * programs ask for and the kernel lacks (features.h): on the program's stderr, and in the node's log for `lab test`.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "../common/die.h"
#include "features.h"

#define GUEST_INIT "/usr/local/bin/guest-init"
/* Obeys the node's modprobe.d. */
#define MODPROBE "/usr/local/lib/lab/modprobe.sh"

/* Returns a copy of a process's stderr, or -1. */
static int open_stderr(uint32_t pid) {
  int process = (int)syscall(SYS_pidfd_open, pid, 0), fd = (int)syscall(SYS_pidfd_getfd, process, STDERR_FILENO, 0);
  close(process);
  return fd;
}

static void report(const struct missing_feature *missing) {
  /* ss opens a socket for each protocol. */
  static struct missing_feature previous;
  if (missing->pid && memcmp(missing, &previous, sizeof previous) == 0) return;
  previous = *missing;
  const char *feature = strchr(missing->text, '\n') + 1;
  int program_length = (int)(feature - 1 - missing->text);
  int fd = missing->pid ? open_stderr(missing->pid) : -1;
  /* keepalived also tries what it can do without. The program waits for this process, so a full pipe must not block it. */
  int is_command = strncmp(missing->text, "keepalived\n", strlen("keepalived\n")) != 0;
  if (is_command && poll(&(struct pollfd){fd, POLLOUT, 0}, 1, 0) > 0)
    dprintf(fd, "lvslab: this node's kernel lacks %s; to get one that has it, set `kernel: qemu` in the lab file\n", feature);
  /* Someone at a terminal has seen that, and the command is no part of the cluster. */
  struct stat file, console;
  int is_typed = is_command && isatty(fd) && fstat(fd, &file) == 0 &&
                 fstat(STDERR_FILENO, &console) == 0 && file.st_rdev != console.st_rdev;
  close(fd);
  /* systemd hangs up the console when it starts. */
  int log = is_typed ? -1 : open("/dev/console", O_WRONLY | O_NOCTTY | O_CLOEXEC);
  dprintf(log, "missing kernel feature: %s (%.*s)\n", feature, program_length, missing->text);
  close(log);
}

int main(void) {
  mount("proc", "/proc", "proc", 0, NULL);
  int requests = watch_features(MODPROBE);
  pid_t pid = fork();
  if (pid < 0) die("fork: %s", strerror(errno));
  if (pid > 0) {
    execl(GUEST_INIT, GUEST_INIT, (char *)NULL);
    die(GUEST_INIT ": %s", strerror(errno));
  }
  signal(SIGPIPE, SIG_IGN);
  while (poll(&(struct pollfd){requests, POLLIN, 0}, 1, -1) >= 0 || errno == EINTR) handle_feature_request(report);
  die("poll: %s", strerror(errno));
}
