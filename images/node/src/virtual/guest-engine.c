/*
 * PID 1 of the guest kernel that runs a whole lab in virtual time. It is a minimal container engine: a container is a set
 * of namespaces and a cgroup, on an overlay over an image's folder on hostfs.
 *
 * It takes turns with src/runtime/virtual/guest.ts over the link (link.h). Each message to it is a series of requests, and
 * ends with RUN. The guest then runs, and replies with a series of events that ends with TURN. Both are frames.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/sched.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "../common/buf.h"
#include "../common/die.h"
#include "../features/features.h"
#include "capture.h"
#include "link.h"

/* Followed by `length` bytes. Words among them end with NUL. */
struct frame {
  int64_t time_us; /* when an event happened, or until when to run */
  uint32_t type, job, argument, length;
};

enum request {
  START = 'S',  /* starts a container. Words: hostname, image folder, its own name, that of its volume, then the command */
  EXEC = 'X',   /* starts a command in the container whose job is the argument. Words: the command */
  CAPTURE = 'C', /* like EXEC, but captures packets until its input is closed (capture.h). Words: the segments */
  INPUT = 'I',  /* writes to stdin, or closes it if there is no data */
  SIGNAL = 'K', /* sends the signal in the argument to the job's process group */
  FREEZE = 'F', /* freezes a container if the argument is 1, and thaws it if it is 0 */
  RUN = 'R',
};
enum event {
  OUTPUT = 'O',
  ERRORS = 'E',
  EXIT = 'Q',    /* the argument is the exit code */
  MISSING = 'M', /* a program has asked for something that this kernel lacks. See struct missing_feature */
  TURN = 'T',    /* the data is a struct work */
};

/* Output ends a turn after one of these times. The first is for a job's first output after its start or its input. */
#define RESPONSE_DELAY_US 200
#define BATCH_DELAY_US 250000
#define MAX_BATCH_BYTES (1 << 20)
#define MAX_CLOCK_ERROR_US 1000000

/* The limits of open files that systemd gives a service (systemd-system.conf(5)). The engine has five for each container. */
#define SOFT_FILE_LIMIT 1024
#define HARD_FILE_LIMIT 524288
/* More neighbours than all nodes together can have in memory. */
#define MAX_NEIGHBOURS "4194304"

#define UPPER_LAYER "lab/machine/guest-upper"
#define NAMESPACES (CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWUTS | CLONE_NEWIPC)
#define REQUIRE(call) require((long)(call), #call)

/* The data of the epoll events that belong to no job. */
enum { TIMER_EVENT, FEATURES_EVENT };
enum { STDIN, STDOUT, STDERR, PROCESS, DESCRIPTORS };
static struct job {
  uint32_t id;
  pid_t pid;
  int fds[DESCRIPTORS], cgroup; /* -1 if closed */
  int is_awaited, closes_input;
  struct buf input;
  struct job *next;
} *jobs;

static struct buf events, pcap;
static uint32_t capture_job;
static int link_fd, epoll_fd, timer_fd, own_pid_namespace;
static int64_t now_us, deadline_us;

static int require(long result, const char *call) {
  if (result >= 0) return (int)result;
  dprintf(STDERR, "guest-engine: %s: %s\n", call, strerror(errno));
  _exit(126);
}

static void write_file(int folder, const char *path, const char *text) {
  int fd = REQUIRE(openat(folder, path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644));
  REQUIRE(write(fd, text, strlen(text)));
  close(fd);
}

static void read_clock(void) {
  struct timespec t;
  clock_gettime(CLOCK_REALTIME, &t);
  now_us = t.tv_sec * 1000000LL + t.tv_nsec / 1000;
}

static void end_turn_at(int64_t time_us) {
  if (time_us >= deadline_us) return;
  deadline_us = time_us;
  REQUIRE(timerfd_settime(timer_fd, TFD_TIMER_ABSTIME, &(struct itimerspec){.it_value = {time_us / 1000000, time_us % 1000000 * 1000}}, NULL));
}

static void add_event(enum event type, uint32_t job, uint32_t argument, const void *data, size_t length) {
  buf_add(&events, &(struct frame){now_us, type, job, argument, (uint32_t)length}, sizeof(struct frame));
  if (length > 0) buf_add(&events, data, length);
}

static struct job *find_job(uint32_t id) {
  struct job *job = jobs;
  while (job && job->id != id) job = job->next;
  return job;
}

static void watch(struct job *job, int index, uint32_t conditions) {
  struct epoll_event event = {conditions, {.u64 = (uint64_t)job->id << 8 | (uint64_t)index}};
  REQUIRE(epoll_ctl(epoll_fd, EPOLL_CTL_ADD, job->fds[index], &event));
}

static void close_descriptor(int *fd) {
  if (*fd >= 0) close(*fd);
  *fd = -1;
}

/* Runs in the new namespaces. The files of a container outlast its processes, so that it can be restarted. */
static void enter_container(char **words) {
  const char *hostname = words[0], *image = words[1], *name = words[2], *volume = words[3];
  char text[512];
  REQUIRE(sethostname(hostname, strlen(hostname)));
  REQUIRE(chdir("/run"));
  mkdir(name, 0755);
  REQUIRE(chdir(name));
  for (const char *const *folder = (const char *[]){"upper", "work", "root", "volume", NULL}; *folder; folder++) mkdir(*folder, 0755);
  snprintf(text, sizeof text, "lowerdir=%s,upperdir=upper,workdir=work", image);
  REQUIRE(mount("overlay", "root", "overlay", 0, text));
  REQUIRE(chdir("root"));
  snprintf(text, sizeof text, "/run/%s/volume", volume);
  mkdir("fabric", 0755);
  REQUIRE(mount(text, "fabric", NULL, MS_BIND, NULL));
  /* A blank node can list what has changed on it, as on a kernel of its own. See images/machine. */
  if (access(UPPER_LAYER, F_OK) == 0) REQUIRE(mount("../upper", UPPER_LAYER, NULL, MS_BIND, NULL));
  /* A node's modprobe must load the same builds as the kernel's. */
  REQUIRE(mount("/usr/lib/modules", "usr/lib/modules", NULL, MS_BIND, NULL));
  REQUIRE(mount("/dev", "dev", NULL, MS_BIND | MS_REC, NULL));
  REQUIRE(mount("shm", "dev/shm", "tmpfs", 0, NULL));
  REQUIRE(mount("proc", "proc", "proc", 0, NULL));
  REQUIRE(mount("sysfs", "sys", "sysfs", 0, NULL));
  REQUIRE(syscall(SYS_pivot_root, ".", "."));
  REQUIRE(umount2(".", MNT_DETACH));
  REQUIRE(chdir("/"));
  snprintf(text, sizeof text, "%s\n", hostname);
  write_file(AT_FDCWD, "/etc/hostname", text);
  write_file(AT_FDCWD, "/proc/sys/net/ipv4/ping_group_range", "0 2147483647");
}

/* Shares the engine's memory until it executes the command. */
__attribute__((noreturn, noinline)) static void run_child(const struct job *container, int pipes[3][2], char **words) {
  dup2(pipes[STDIN][0], STDIN);
  dup2(pipes[STDOUT][1], STDOUT);
  dup2(pipes[container ? STDERR : STDOUT][1], STDERR);
  signal(SIGPIPE, SIG_DFL);
  setsid();
  if (container) REQUIRE(setns(container->fds[PROCESS], NAMESPACES));
  else enter_container(words), words += 4;
  REQUIRE(setrlimit(RLIMIT_NOFILE, &((struct rlimit){SOFT_FILE_LIMIT, HARD_FILE_LIMIT})));
  execvp(words[0], words);
  int is_missing = errno == ENOENT;
  dprintf(STDERR, "%s: %s\n", words[0], is_missing ? "command not found" : strerror(errno));
  _exit(is_missing ? 127 : 126);
}

/* Returns the words of a request, followed by NULL. The caller frees the list. */
static char **split_words(const struct frame *request, char *text) {
  char **words = calloc(request->length + 1, sizeof *words);
  if (!words) die("out of memory");
  for (char *word = text, **next = words; word < text + request->length; word += strlen(word) + 1) *next++ = word;
  return words;
}

/* Starts a container, or a command in one. A copy of the address space would cost the host another process. */
static void start_job(const struct frame *request, char *text) {
  const struct job *container = request->type == EXEC ? find_job(request->argument) : NULL;
  struct job *job = calloc(1, sizeof *job);
  char **words = split_words(request, text), path[64];
  int pipes[3][2];
  long pid = -1;
  if (!job) die("out of memory");
  *job = (struct job){.id = request->job, .fds = {[PROCESS] = -1}, .cgroup = -1, .is_awaited = 1, .next = jobs};
  for (int i = 0; i < 3; i++) REQUIRE(pipe2(pipes[i], O_CLOEXEC));
  if (request->type == START) {
    snprintf(path, sizeof path, "/sys/fs/cgroup/%u", job->id);
    REQUIRE(mkdir(path, 0755));
    job->cgroup = REQUIRE(open(path, O_RDONLY | O_CLOEXEC));
  }
  if (request->type == START || (container && setns(container->fds[PROCESS], CLONE_NEWPID) == 0)) {
    struct clone_args args = {
        .flags = CLONE_VM | CLONE_VFORK | CLONE_PIDFD | CLONE_INTO_CGROUP | (container ? 0 : NAMESPACES | CLONE_NEWPID),
        .pidfd = (uintptr_t)&job->fds[PROCESS],
        .exit_signal = SIGCHLD,
        .cgroup = (unsigned)(container ? container : job)->cgroup};
    /* The child runs on this stack, so it must not return from a wrapper function. */
    __asm__ volatile("syscall" : "=a"(pid) : "a"(SYS_clone3), "D"(&args), "S"(sizeof args) : "rcx", "r11", "memory");
    if (pid == 0) run_child(container, pipes, words);
    if (container) REQUIRE(setns(own_pid_namespace, CLONE_NEWPID));
  }
  free(words);
  for (int i = 0; i < 3; i++) job->fds[i] = pipes[i][i == STDIN], close(pipes[i][i != STDIN]);
  job->pid = (pid_t)pid;
  jobs = job;
  for (int i = 0; i < 3; i++) fcntl(job->fds[i], F_SETFL, O_NONBLOCK);
  /* If the container has just exited, a descriptor that is always ready reports that. */
  if (pid < 0) job->fds[PROCESS] = REQUIRE(dup(job->fds[STDOUT]));
  for (int i = STDOUT; i <= PROCESS; i++) watch(job, i, EPOLLIN);
}

static void start_capture(const struct frame *request, char *text) {
  const struct job *container = find_job(request->argument);
  if (!container || capture_job) die("cannot start a capture");
  char **segments = split_words(request, text);
  int own_network = REQUIRE(open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC));
  REQUIRE(setns(container->fds[PROCESS], CLONE_NEWNET));
  open_capture(segments, &pcap);
  REQUIRE(setns(own_network, CLONE_NEWNET));
  close(own_network);
  free(segments);
  capture_job = request->job;
  end_turn_at(now_us + RESPONSE_DELAY_US);
}

static void forward_capture(void) {
  read_capture(now_us, &pcap);
  add_event(OUTPUT, capture_job, 0, pcap.data, pcap.len);
  buf_drop(&pcap, pcap.len);
}

static void stop_capture(void) {
  close_capture();
  add_event(EXIT, capture_job, 0, NULL, 0);
  capture_job = 0;
  end_turn_at(now_us + RESPONSE_DELAY_US);
}

static void report_missing_feature(const struct missing_feature *feature) {
  add_event(MISSING, feature->container, 0, feature->text, strlen(feature->text));
  end_turn_at(now_us + RESPONSE_DELAY_US);
}

static void write_input(struct job *job) {
  ssize_t n = job->input.len > 0 ? write(job->fds[STDIN], job->input.data, job->input.len) : 0;
  if (n >= 0 || errno != EAGAIN) buf_drop(&job->input, n < 0 ? job->input.len : (size_t)n);
  if (job->input.len == 0 && job->closes_input) close_descriptor(&job->fds[STDIN]);
  struct epoll_event event = {EPOLLOUT | EPOLLET, {.u64 = (uint64_t)job->id << 8 | STDIN}};
  if (job->input.len > 0) epoll_ctl(epoll_fd, EPOLL_CTL_ADD, job->fds[STDIN], &event); /* it may be there already */
}

/* Returns whether there was any output. */
static int forward_output(struct job *job, int index) {
  static char chunk[65536];
  ssize_t n = job->fds[index] < 0 ? -1 : read(job->fds[index], chunk, sizeof chunk);
  if (n == 0) epoll_ctl(epoll_fd, EPOLL_CTL_DEL, job->fds[index], NULL), close_descriptor(&job->fds[index]);
  if (n <= 0) return 0;
  add_event(index == STDOUT ? OUTPUT : ERRORS, job->id, 0, chunk, (size_t)n);
  end_turn_at(now_us + (job->is_awaited || events.len > MAX_BATCH_BYTES ? RESPONSE_DELAY_US : BATCH_DELAY_US));
  job->is_awaited = 0;
  return 1;
}

static void finish_job(struct job *job) {
  int status = SIGKILL;
  if (job->pid > 0 && waitpid(job->pid, &status, WNOHANG) <= 0) return;
  while (forward_output(job, STDOUT) | forward_output(job, STDERR)) {}
  add_event(EXIT, job->id, (uint32_t)(WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status)), NULL, 0);
  end_turn_at(now_us + RESPONSE_DELAY_US);
  for (int i = 0; i < DESCRIPTORS; i++) close_descriptor(&job->fds[i]);
  close_descriptor(&job->cgroup);
  buf_free(&job->input);
  struct job **link = &jobs;
  while (*link != job) link = &(*link)->next;
  *link = job->next;
  free(job);
}

static void handle_request(const struct frame *request, char *data) {
  struct job *job = find_job(request->job);
  if (request->type == START || request->type == EXEC) start_job(request, data);
  if (request->type == CAPTURE) start_capture(request, data);
  if (request->type == INPUT && request->job == capture_job && request->length == 0) stop_capture();
  if (request->type == RUN) end_turn_at(request->time_us);
  if (!job) return; /* it has exited */
  if (request->type == SIGNAL && job->pid > 0) kill(-job->pid, (int)request->argument);
  if (request->type == FREEZE) write_file(job->cgroup, "cgroup.freeze", request->argument ? "1" : "0");
  if (request->type != INPUT) return;
  buf_add(&job->input, data, request->length);
  job->closes_input = request->length == 0;
  job->is_awaited = 1;
  write_input(job);
}

/* Reports the events, and handles the next message. The guest stands still in between. */
static void exchange_frames(void) {
  static struct link_page page;
  static struct buf message;
  static off_t offset = LINK_OFFSET; /* hostfs caches pages, so each is read once */
  if (capture_job) forward_capture();
  add_event(TURN, 0, 0, &page.work, sizeof page.work);
  deadline_us = INT64_MAX;
  /* Writing far behind the pages that are read also makes the file long enough for them. */
  if (pwrite(link_fd, events.data, events.len, 2 * LINK_OFFSET) != (ssize_t)events.len) die("cannot write to the link");
  buf_drop(&events, events.len);
  do {
    if (pread(link_fd, &page, sizeof page, offset += (off_t)sizeof page) != sizeof page || llabs(page.time_ns / 1000 - now_us) > MAX_CLOCK_ERROR_US)
      die("the kernel's clock is not virtual, or a node has set the date");
    buf_add(&message, page.data, page.length);
  } while (!page.is_last);
  struct frame request;
  for (char *cursor = message.data; cursor < message.data + message.len; cursor += sizeof request + request.length) {
    memcpy(&request, cursor, sizeof request);
    handle_request(&request, cursor + sizeof request);
  }
  buf_drop(&message, message.len);
}

static void run_until_deadline(void) {
  for (read_clock(); now_us < deadline_us;) {
    struct epoll_event ready[64];
    int count = epoll_wait(epoll_fd, ready, sizeof ready / sizeof *ready, -1);
    read_clock();
    for (int i = 0; i < count; i++) {
      struct job *job = find_job((uint32_t)(ready[i].data.u64 >> 8));
      int index = ready[i].data.u64 & 255;
      if (ready[i].data.u64 == FEATURES_EVENT) handle_feature_request(report_missing_feature);
      if (!job) continue;
      if (index == STDIN) write_input(job);
      else if (index == PROCESS) finish_job(job);
      else forward_output(job, index);
    }
  }
}

static void mount_file_systems(void) {
  static const char *const mounts[][3] = {
      {"proc", "/proc"}, {"sysfs", "/sys"}, {"cgroup2", "/sys/fs/cgroup"}, {"devtmpfs", "/dev"}, {"devpts", "/dev/pts", "ptmxmode=666"},
      {"tmpfs", "/dev/shm"}, {"tmpfs", "/run", "size=100%"}, {"hostfs", "/run/host", "/dev/shm"}};
  static const char *const links[][2] = {{"/proc/self/fd", "/dev/fd"}, {"fd/0", "/dev/stdin"}, {"fd/1", "/dev/stdout"}, {"fd/2", "/dev/stderr"}};
  for (size_t i = 0; i < sizeof mounts / sizeof *mounts; i++) {
    mkdir(mounts[i][1], 0755);
    if (mount(mounts[i][0], mounts[i][1], mounts[i][0], 0, mounts[i][2]) < 0 && errno != EBUSY) die("%s: %s", mounts[i][1], strerror(errno));
  }
  for (size_t i = 0; i < sizeof links / sizeof *links; i++) REQUIRE(symlink(links[i][0], links[i][1]));
}

/* Mounts image N at /run/image-N. The first is that of the guest's container, and virtual.sh has linked the others. */
static void mount_images(int count) {
  for (int i = 0; i < count; i++) {
    char folder[32], path[32];
    /* hostfs would follow a final link by its text, which is / for the root of a process. */
    snprintf(folder, sizeof folder, "/dev/shm/%d/.", i);
    snprintf(path, sizeof path, "/run/image-%d", i);
    REQUIRE(mkdir(path, 0755));
    REQUIRE(mount("hostfs", path, "hostfs", MS_RDONLY, i == 0 ? "/" : folder));
  }
}

/* The kernel's defaults are meant for one machine, but all nodes count towards them. */
static void raise_shared_limits(void) {
  char path[64];
  REQUIRE(setrlimit(RLIMIT_NOFILE, &((struct rlimit){HARD_FILE_LIMIT, HARD_FILE_LIMIT})));
  for (int version = 4; version <= 6; version += 2)
    for (int threshold = 1; threshold <= 3; threshold++) {
      snprintf(path, sizeof path, "/proc/sys/net/ipv%d/neigh/default/gc_thresh%d", version, threshold);
      write_file(AT_FDCWD, path, MAX_NEIGHBOURS);
    }
  write_file(AT_FDCWD, "/proc/sys/net/core/netdev_max_backlog", "65536");
  write_file(AT_FDCWD, "/proc/sys/fs/inotify/max_user_instances", "65536");
}

int main(void) {
  mount_file_systems();
  raise_shared_limits();
  mount_images(atoi(getenv("IMAGES") ? getenv("IMAGES") : "1"));
  clearenv();
  setenv("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", 1);
  setenv("HOME", "/root", 1);
  setenv("LAB_VIRTUAL_TIME", "1", 1);
  /* Otherwise the kernel tries to start a helper for every new device. */
  write_file(AT_FDCWD, "/proc/sys/kernel/hotplug", "\n");
  /* The kernel loads every other module on first use. */
  if (system("exec " GUEST_MODPROBE " fou fou6") != 0) die("cannot load the modules for GUE");
  signal(SIGPIPE, SIG_IGN);
  link_fd = REQUIRE(open("/run/host/link", O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  posix_fadvise(link_fd, 0, 0, POSIX_FADV_RANDOM); /* no read-ahead */
  own_pid_namespace = REQUIRE(open("/proc/self/ns/pid", O_RDONLY | O_CLOEXEC));
  epoll_fd = REQUIRE(epoll_create1(EPOLL_CLOEXEC));
  timer_fd = REQUIRE(timerfd_create(CLOCK_REALTIME, TFD_CLOEXEC));
  REQUIRE(epoll_ctl(epoll_fd, EPOLL_CTL_ADD, timer_fd, &(struct epoll_event){EPOLLIN, {.u64 = TIMER_EVENT}}));
  REQUIRE(epoll_ctl(epoll_fd, EPOLL_CTL_ADD, watch_features(GUEST_MODPROBE), &(struct epoll_event){EPOLLIN, {.u64 = FEATURES_EVENT}}));
  for (;; exchange_frames()) run_until_deadline();
}
