/*
 * PID 1 in containers and guest kernels. Runs the node's init script, starts its services and records their output and
 * exit status. A service that exits is reported but not restarted, because a restart would hide a crash that the test
 * should reveal.
 */
#define _GNU_SOURCE
#include "nodectl.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/mount.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "../common/buf.h"
#include "ready.h"
#include "services.h"

#define STOP_DEADLINE_MS 5000
/* Allows for CPU-starved nodes and for programs that scan their files at startup. */
#define START_DEADLINE_MS 60000

struct service {
  char *name, **after, **ready, **argv;
  pid_t pid;     /* 0: not running */
  int start_requested;    /* start once its dependencies are ready */
  int starting;  /* running, but not ready yet */
  size_t conditions_met;   /* number of readiness conditions met */
  int status;    /* of the last run */
  int has_run;       /* whether it has run at all */
  int out;       /* its stdout and stderr, or -1 */
  struct buf line;
  int starter;   /* control connection that waits until it is ready, or -1 */
  long long ready_deadline_ms; /* deadline for that wait */
  int waiter;    /* control connection waiting for it to exit, or -1 */
  long long kill_deadline_ms; /* time of SIGKILL if SIGTERM has no effect, in ms */
};

static struct service *services;
static int n_services;
/* The connection to the fabric, which waits for this node's state, or -1. */
static int fabric = -1;

static long long now_ms(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec * 1000LL + t.tv_nsec / 1000000;
}

static void log_line(const char *source, const char *line, size_t len) {
  struct buf out = {0};
  buf_print(&out, "%s: ", source);
  buf_add(&out, line, len);
  buf_add(&out, "\n", 1);
  write_all(1, out.data, out.len); /* a single write avoids interleaving with other processes */
  buf_free(&out);
}

static void report(const char *text) {
  if (fabric < 0) return;
  notify_fabric(fabric, text);
  close(fabric);
  fabric = -1;
}

/* A guest reports its state in a file: its container's init process watches it. */
static void set_state(const char *text) {
  report(text);
  /* A user script may have left a FIFO here, which would block this process forever. */
  unlink(LAB_STATE ".new");
  int fd = open(LAB_STATE ".new", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
  if (fd < 0) return;
  write_all(fd, text, strlen(text));
  close(fd);
  rename(LAB_STATE ".new", LAB_STATE);
}

/* Forwards the state that the guest has reported, if any. The file may contain anything. */
static void forward_guest_state(int watch) {
  char events[4096], text[256] = {0};
  struct stat file_stat;
  while (read(watch, events, sizeof events) > 0) {}
  int fd = open(LAB_STATE, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  if (fd < 0) return;
  if (fstat(fd, &file_stat) == 0 && S_ISREG(file_stat.st_mode) && read(fd, text, sizeof text - 1) > 0) report(text);
  close(fd);
}

/* Forwards complete lines; at the end of the stream, the rest too. */
static void relay(struct service *s, int at_eof) {
  char *end;
  while (s->line.len && (end = memchr(s->line.data, '\n', s->line.len))) {
    log_line(s->name, s->line.data, (size_t)(end - s->line.data));
    buf_drop(&s->line, (size_t)(end - s->line.data) + 1);
  }
  if (s->line.len > 4096 || (at_eof && s->line.len)) {
    log_line(s->name, s->line.data, s->line.len);
    buf_drop(&s->line, s->line.len);
  }
}

static void read_output(struct service *s) {
  char chunk[4096];
  ssize_t n = read(s->out, chunk, sizeof chunk);
  if (n > 0) {
    buf_add(&s->line, chunk, (size_t)n);
    relay(s, 0);
  } else if (n == 0 || errno != EAGAIN) {
    relay(s, 1);
    close(s->out);
    s->out = -1;
  }
}

/* Reports a spawn failure (out of processes or descriptors) as the service's output and exit status. */
static void report_spawn_failure(struct service *s) {
  const char *reason = strerror(errno);
  struct buf text = {0};
  buf_print(&text, "cannot be started: %s", reason);
  log_line(s->name, text.data, text.len);
  buf_free(&text);
  s->pid = 0;
  s->has_run = 1;
  s->status = W_EXITCODE(126, 0);
}

static void send_reply(int fd, const char *text) {
  if (fd < 0) return;
  write_all(fd, text, strlen(text));
  close(fd);
}

static void reply_to_starter(struct service *s, const char *text) {
  send_reply(s->starter, text);
  s->starter = -1;
}

static void start_service(struct service *s) {
  int out[2];
  s->start_requested = 0;
  /* Stale files from an earlier run would make the service look ready. */
  for (char **condition = s->ready; *condition; condition++)
    if (**condition == '/') unlink(*condition);
  if (s->out >= 0) read_output(s);
  if (s->out >= 0) close(s->out);
  s->out = -1;
  if (pipe2(out, O_CLOEXEC) < 0) return report_spawn_failure(s);
  s->pid = fork();
  if (s->pid < 0) {
    report_spawn_failure(s);
    close(out[0]);
    close(out[1]);
    return;
  }
  if (s->pid == 0) {
    unblock_signals();
    setsid();
    int null = open("/dev/null", O_RDONLY);
    dup2(null, 0);
    dup2(out[1], 1);
    dup2(out[1], 2);
    exec_or_exit(s->argv);
  }
  close(out[1]);
  fcntl(out[0], F_SETFL, O_NONBLOCK);
  s->out = out[0];
  s->has_run = 1;
  s->kill_deadline_ms = 0;
  s->starting = 1;
  s->conditions_met = 0;
}

/* Returns whether a program is starting: wanted and not running yet, or running and not ready. */
static int is_pending(const struct service *s) { return s->start_requested || s->starting; }

static int may_start(const struct service *s) {
  for (char **name = s->after; *name; name++)
    for (const struct service *other = services; other < s; other++)
      if (strcmp(other->name, *name) == 0 && is_pending(other)) return 0;
  return 1;
}

/* Starts requested services in dependency order and checks their readiness. Returns the number still starting. */
static int advance_startup(void) {
  int left = 0;
  for (int i = 0; i < n_services; i++) {
    struct service *s = &services[i];
    if (s->start_requested && may_start(s)) {
      start_service(s);
      if (!s->pid) reply_to_starter(s, "error the service failed to start\n");
    }
    while (s->starting && s->ready[s->conditions_met] && is_condition_met(s->ready[s->conditions_met])) s->conditions_met++;
    if (s->starting && !s->ready[s->conditions_met]) {
      s->starting = 0;
      reply_to_starter(s, "ok\n");
    }
    if (s->starter >= 0 && now_ms() >= s->ready_deadline_ms) reply_to_starter(s, "error the service was not ready within a minute\n");
    left += is_pending(s);
  }
  return left;
}

static void handle_exit(struct service *s, int status) {
  char text[64];
  s->pid = 0;
  s->status = status;
  s->starting = 0;
  s->kill_deadline_ms = 0;
  while (s->out >= 0) {
    struct pollfd p = {s->out, POLLIN, 0};
    if (poll(&p, 1, 0) <= 0) break;
    read_output(s);
  }
  int n = snprintf(text, sizeof text, "ended with %s %d", WIFSIGNALED(status) ? "signal" : "status",
                   WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
  log_line(s->name, text, (size_t)n);
  send_reply(s->waiter, "ok\n");
  s->waiter = -1;
  reply_to_starter(s, "error the service exited before it was ready\n");
}

static void reap(pid_t watched, int *watched_status) {
  int status;
  pid_t pid;
  while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
    if (pid == watched) *watched_status = status;
    for (int i = 0; i < n_services; i++)
      if (services[i].pid == pid) handle_exit(&services[i], status);
  }
}

static void send_status(int fd, const struct service *only) {
  struct buf reply = {0};
  for (int i = 0; i < n_services; i++) {
    const struct service *s = &services[i];
    if (only && s != only) continue;
    if (s->pid) buf_print(&reply, "%s %s %d\n", s->name, s->starting ? "starting" : "running", s->pid);
    else if (s->start_requested) buf_print(&reply, "%s waiting\n", s->name);
    else if (!s->has_run) buf_print(&reply, "%s stopped\n", s->name);
    else buf_print(&reply, "%s ended %d\n", s->name, exit_code(s->status));
  }
  buf_add(&reply, "", 1);
  send_reply(fd, reply.data);
  buf_free(&reply);
}

static void handle_control_request(int fd) {
  char text[256];
  struct service_request request;
  struct service *s = NULL;
  struct timeval limit = {1, 0};
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  ssize_t n = read(fd, text, sizeof text);
  if (n <= 0) {
    close(fd);
    return;
  }
  if (parse_service_request(text, (size_t)n, &request) < 0) {
    send_reply(fd, "error invalid request\n");
    return;
  }
  for (int i = 0; i < n_services; i++)
    if (strcmp(services[i].name, request.name) == 0) s = &services[i];
  if (request.action == STATUS && !*request.name) {
    send_status(fd, NULL);
  } else if (!s) {
    send_reply(fd, "error no such service\n");
  } else if (request.action == STATUS) {
    send_status(fd, s);
  } else if (request.action == START) {
    if (!s->pid) s->start_requested = 1;
    reply_to_starter(s, "error superseded by another start request\n");
    s->starter = fd;
    s->ready_deadline_ms = now_ms() + START_DEADLINE_MS;
    if (!is_pending(s)) reply_to_starter(s, "ok\n");
  } else if (!s->pid) {
    s->start_requested = 0;
    reply_to_starter(s, "error the service was stopped\n");
    send_reply(fd, "ok\n");
  } else {
    send_reply(s->waiter, "error superseded by another stop request\n");
    s->waiter = fd;
    s->kill_deadline_ms = now_ms() + STOP_DEADLINE_MS;
    kill(s->pid, SIGTERM);
    kill(s->pid, SIGCONT);
  }
}

static int open_control_socket(void) {
  struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = SVC_SOCKET};
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  unlink(SVC_SOCKET);
  if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof address) < 0 || listen(fd, 16) < 0) die("%s: %s", SVC_SOCKET, strerror(errno));
  return fd;
}

static void read_services(void) {
  struct buf text = {0};
  struct service_line *lines;
  char reason[128], chunk[4096];
  ssize_t n_read;
  int fd = open(LAB_SERVICES, O_RDONLY | O_CLOEXEC);
  if (fd < 0 && errno == ENOENT) return;
  while ((n_read = read(fd, chunk, sizeof chunk)) > 0) buf_add(&text, chunk, (size_t)n_read);
  if (n_read < 0) die("%s: %s", LAB_SERVICES, strerror(errno));
  close(fd);
  int n = parse_services(text.data, text.len, &lines, reason, sizeof reason);
  if (n < 0) die("%s: %s", LAB_SERVICES, reason);
  buf_free(&text);
  services = calloc((size_t)n + 1, sizeof *services);
  if (!services) die("out of memory");
  for (; n_services < n; n_services++)
    services[n_services] = (struct service){
        .name = lines[n_services].name,
        .after = lines[n_services].after,
        .ready = lines[n_services].ready,
        .argv = lines[n_services].argv,
        .out = -1,
        .starter = -1,
        .waiter = -1};
  free(lines);
}

static pid_t spawn_script(const char *path) {
  pid_t pid = fork();
  if (pid < 0) die("%s: %s", path, strerror(errno));
  if (pid == 0) {
    char *argv[] = {"sh", (char *)path, NULL};
    unblock_signals();
    exec_or_exit(argv);
  }
  return pid;
}

static void set_up_guest(void) {
  mount("proc", "/proc", "proc", 0, NULL);
  mount("sysfs", "/sys", "sysfs", 0, NULL);
  mount("devtmpfs", "/dev", "devtmpfs", 0, NULL);
  mkdir("/dev/pts", 0755);
  mkdir("/dev/shm", 01777);
  mount("devpts", "/dev/pts", "devpts", 0, "ptmxmode=666");
  mount("tmpfs", "/dev/shm", "tmpfs", 0, NULL);
  mount("tmpfs", "/run", "tmpfs", 0, "mode=755");
  mount("tmpfs", "/tmp", "tmpfs", 0, NULL);
  char *links[][2] = {{"/proc/self/fd", "/dev/fd"}, {"/proc/self/fd/0", "/dev/stdin"}, {"/proc/self/fd/1", "/dev/stdout"}, {"/proc/self/fd/2", "/dev/stderr"}};
  for (size_t i = 0; i < sizeof links / sizeof *links; i++)
    if (symlink(links[i][0], links[i][1]) < 0 && errno != EEXIST) die("%s: %s", links[i][1], strerror(errno));
  int console = open("/dev/console", O_RDWR);
  if (console >= 0) {
    dup2(console, 0);
    dup2(console, 1);
    dup2(console, 2);
    if (console > 2) close(console);
  }
  setenv("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", 1);
  setenv("HOME", "/root", 1);
  set_clock_from_host();
  char name[64] = {0};
  FILE *f = fopen("/etc/hostname", "re");
  if (f && fscanf(f, "%63s", name) == 1 && sethostname(name, strlen(name)) < 0) die("sethostname: %s", strerror(errno));
  if (f) fclose(f);
  /* Allow all users to ping, as systemd and containers do. keepalived scripts run unprivileged. */
  int range = open("/proc/sys/net/ipv4/ping_group_range", O_WRONLY | O_CLOEXEC);
  if (range < 0) return;
  write_all(range, "0 2147483647", 12);
  close(range);
}

/* The agent has its own network namespace, so users see only the lab's interfaces. */
static void start_agent(void) {
  int ready[2], go[2], netns = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
  char byte, command[128];
  if (netns < 0 || pipe2(ready, O_CLOEXEC) < 0 || pipe2(go, O_CLOEXEC) < 0) die("agent: %s", strerror(errno));
  pid_t pid = fork();
  if (pid < 0) die("agent: %s", strerror(errno));
  if (pid == 0) _exit(agent_main(netns, ready[1], go[0]));
  close(ready[1]);
  if (read(ready[0], &byte, 1) != 1) die("the agent did not start");
  snprintf(command, sizeof command, "ip link set vec0 netns %d", pid);
  if (system(command) != 0) die("cannot move the management interface to the agent's namespace");
  write_all(go[1], "g", 1);
  if (read(ready[0], &byte, 1) != 1) die("the agent is not listening");
  close(ready[0]);
  close(go[0]);
  close(go[1]);
  close(netns);
}

/* The phase of a node: its init script runs, its services start, or the result has been reported. */
enum phase { PREPARING, STARTING, SETTLED };

static void fail(const char *source, int status) {
  char text[SERVICE_NAME_MAX + 64];
  snprintf(text, sizeof text, "failed: %s exited with code %d\n", source, exit_code(status));
  set_state(text);
}

/* Returns the next phase. The node is ready once all its services are, and fails if one exits first. */
static enum phase update_start_phase(int left) {
  for (int i = 0; i < n_services; i++)
    if (!services[i].pid && !services[i].start_requested) {
      fail(services[i].name, services[i].status);
      return SETTLED;
    }
  if (left > 0) return STARTING;
  set_state("ready\n");
  return SETTLED;
}

int init_main(int guest, const char *token) {
  sigset_t mask;
  int script_status = -1;
  pid_t script;
  if (guest) set_up_guest();
  else unlink(LAB_STATE);
  signal(SIGPIPE, SIG_IGN);
  if (guest) start_agent();
  else if (token) fabric = hand_over(token);
  sigemptyset(&mask);
  sigaddset(&mask, SIGCHLD);
  sigaddset(&mask, SIGTERM);
  sigaddset(&mask, SIGINT);
  sigprocmask(SIG_BLOCK, &mask, NULL);
  int signals = signalfd(-1, &mask, SFD_CLOEXEC | SFD_NONBLOCK);
  int boots_guest = !guest && access(LAB_GUEST, F_OK) == 0;
  if (!boots_guest) read_services();
  int listener = boots_guest ? -1 : open_control_socket();
  int watch = boots_guest ? inotify_init1(IN_CLOEXEC | IN_NONBLOCK) : -1;
  if (boots_guest && inotify_add_watch(watch, LAB_FOLDER, IN_MOVED_TO) < 0) die("%s: %s", LAB_FOLDER, strerror(errno));
  script = spawn_script(boots_guest ? LAB_BOOT : LAB_INIT);
  struct pollfd *polls = calloc((size_t)n_services + 3, sizeof *polls);
  if (!polls) die("out of memory");
  int starting = 0; /* programs that are starting */
  for (enum phase phase = PREPARING;;) {
    polls[0] = (struct pollfd){signals, POLLIN, 0};
    polls[1] = (struct pollfd){listener, POLLIN, 0};
    polls[2] = (struct pollfd){watch, POLLIN, 0};
    int timeout_ms = starting > 0 ? READY_POLL_MS : -1;
    for (int i = 0; i < n_services; i++) {
      polls[i + 3] = (struct pollfd){services[i].out, POLLIN, 0};
      if (services[i].kill_deadline_ms) {
        long long left = services[i].kill_deadline_ms - now_ms();
        if (left <= 0) {
          kill(services[i].pid, SIGKILL);
          services[i].kill_deadline_ms = now_ms() + STOP_DEADLINE_MS;
          left = STOP_DEADLINE_MS;
        }
        if (timeout_ms < 0 || left < timeout_ms) timeout_ms = (int)left;
      }
    }
    if (poll(polls, (nfds_t)n_services + 3, timeout_ms) < 0 && errno != EINTR) die("poll: %s", strerror(errno));
    for (int i = 0; i < n_services; i++)
      if (services[i].out >= 0 && services[i].out == polls[i + 3].fd && polls[i + 3].revents) read_output(&services[i]);
    if (watch >= 0 && polls[2].revents) forward_guest_state(watch);
    struct signalfd_siginfo info;
    while (read(signals, &info, sizeof info) == sizeof info) {
      if (info.ssi_signo == SIGCHLD) continue;
      if (guest) continue;
      /* docker stop: exiting terminates everything in the container */
      return 0;
    }
    reap(script, &script_status);
    if (script_status >= 0 && boots_guest) return exit_code(script_status); /* the guest kernel has exited */
    if (phase == PREPARING && script_status >= 0) {
      if (script_status == 0) {
        for (int i = 0; i < n_services; i++) services[i].start_requested = !services[i].pid;
        phase = STARTING;
      } else {
        fail("its init script", script_status);
        phase = SETTLED;
      }
    }
    if (listener >= 0 && polls[1].revents) {
      int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
      if (fd >= 0) handle_control_request(fd);
    }
    starting = advance_startup();
    if (phase == STARTING) phase = update_start_phase(starting);
  }
}
