/*
 * Preloaded into User-Mode Linux, this gives it a virtual clock that skips idle time. The kernel reads the time with
 * clock_gettime, arms one timer with timer_settime, and idles in poll on a signalfd (Linux 7.2, arch/um/os-Linux/time.c).
 * Its own time-travel mode is not part of Debian's build.
 *
 * LAB_DATE is the Unix time at boot. LAB_SEED determines the kernel's entropy, all of which comes from getrandom.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/personality.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "../common/buf.h"
#include "affinity.h"
#include "link.h"
#include "vdso.h"

#define SECOND_NS 1000000000LL
/* Work must take time, or a loop that waits for the clock would never end. */
#define CLOCK_READING_NS 4096
#define SYSTEM_CALL_NS 1024
/*
 * A program's instructions cannot be counted, but the time that it takes to start and to work grows with the pages that it
 * touches. `npm run bench -- clocks` compares the result with real time.
 */
#define PAGE_FAULT_NS 16384
/* The CPU time after which a kernel that makes no calls is taken to be waiting for the timer. No seed repeats that. */
#define SPIN_NS (SECOND_NS / 10)
#define SPIN_POLL_US 25000

/* Use aliases, because glibc declares syscall() as variadic and the array of poll() as write-only. */
long intercept_syscall(long number, long a, long b, long c, long d, long e, long f) __asm__("syscall");
int intercept_poll(struct pollfd *fds, nfds_t count, int timeout_ms) __asm__("poll");

static long (*next_syscall)(long, ...);
static typeof(sigaction) *next_sigaction;
static void (*handle_timer)(int, siginfo_t *, void *);
static _Atomic int64_t now_ns = SECOND_NS, due_ns, period_ns;
static int64_t epoch_ns;
static uint64_t random_state;
static pid_t kernel_pid;
static int idle_fd = -1;
static struct buf output;
static struct work work;

static int64_t to_ns(struct timespec t) { return t.tv_sec * SECOND_NS + t.tv_nsec; }

static void advance_to(int64_t time_ns) {
  now_ns = time_ns;
  if (due_ns == 0 || time_ns < due_ns) return;
  due_ns = period_ns ? due_ns + period_ns : 0;
  next_syscall(SYS_tkill, kernel_pid, SIGALRM);
}

/* Some loops in the kernel wait for a tick without reading the clock. */
static void *end_spins(void *unused) {
  for (int64_t seen_ns = 0, since_ns = 0;; usleep(SPIN_POLL_US)) {
    struct timespec cpu;
    next_syscall(SYS_clock_gettime, CLOCK_PROCESS_CPUTIME_ID, &cpu);
    if (seen_ns != now_ns) seen_ns = now_ns, since_ns = to_ns(cpu);
    else if (due_ns && to_ns(cpu) - since_ns > SPIN_NS) advance_to(due_ns);
  }
  return unused;
}

static long long read_setting(const char *name) {
  const char *text = getenv(name);
  return text ? atoll(text) : 0;
}

__attribute__((constructor)) static void start_clock(void) {
  sigset_t all, previous;
  pthread_t thread;
  next_syscall = (long (*)(long, ...))dlsym(RTLD_NEXT, "syscall");
  next_sigaction = (typeof(sigaction) *)dlsym(RTLD_NEXT, "sigaction");
  kernel_pid = getpid();
  epoch_ns = SECOND_NS * read_setting("LAB_DATE") - now_ns;
  random_state = (uint64_t)read_setting("LAB_SEED");
  sigfillset(&all);
  sigprocmask(SIG_BLOCK, &all, &previous);
  pthread_create(&thread, NULL, end_spins, NULL);
  sigprocmask(SIG_SETMASK, &previous, NULL);
}

/* Part of the page that the kernel shares with a process (struct stub_data, arch/um/include/shared/skas/stub-data.h). */
struct trap {
  unsigned has_stopped; /* the futex */
  int signal;
};

/* With seccomp=on, the kernel resumes a process after each system call and page fault by waking a futex. */
long intercept_syscall(long number, long a, long b, long c, long d, long e, long f) {
  const struct trap *trap = (const struct trap *)a;
  if (number == SYS_futex && b == FUTEX_WAKE) {
    advance_to(now_ns + SYSTEM_CALL_NS);
    share_time(a, now_ns);
  }
  long result = next_syscall(number, a, b, c, d, e, f);
  if (number == SYS_futex && b == FUTEX_WAIT && trap->has_stopped) {
    withdraw_time(a);
    work.system_calls += trap->signal == SIGSYS;
    work.page_faults += trap->signal == SIGSEGV;
    if (trap->signal == SIGSEGV) advance_to(now_ns + PAGE_FAULT_NS);
  }
  return result;
}

int clock_gettime(clockid_t clock, struct timespec *t) {
  advance_to(now_ns + CLOCK_READING_NS);
  int64_t time_ns = now_ns + (clock == CLOCK_REALTIME ? epoch_ns : 0);
  *t = (struct timespec){time_ns / SECOND_NS, time_ns % SECOND_NS};
  return 0;
}

int timer_settime(timer_t timer, int flags, const struct itimerspec *value, struct itimerspec *previous) {
  (void)timer, (void)flags, (void)previous;
  period_ns = to_ns(value->it_interval);
  due_ns = to_ns(value->it_value) ? now_ns + to_ns(value->it_value) : 0;
  return 0;
}

/*
 * The kernel mixes the address at which the timer has interrupted it into its entropy (add_interrupt_randomness,
 * drivers/char/random.c). That address is in the C library, which the host has placed at random.
 */
static void handle_timer_without_registers(int signal, siginfo_t *info, void *context) {
  static ucontext_t empty_context;
  (void)context;
  handle_timer(signal, info, &empty_context);
}

int sigaction(int signal, const struct sigaction *action, struct sigaction *previous) {
  if (!action || !(action->sa_flags & SA_SIGINFO)) return next_sigaction(signal, action, previous);
  /*
   * The only device that raises SIGIO is the console, a pipe, whenever the host has read from it. No seed repeats that moment.
   * The kernel writes to its console without waiting for this interrupt (console_write_chan, arch/um/drivers/chan_kern.c).
   */
  if (signal == SIGIO) return next_sigaction(signal, &(struct sigaction){.sa_handler = SIG_IGN}, previous);
  if (signal != SIGALRM) return next_sigaction(signal, action, previous);
  struct sigaction wrapped = *action;
  handle_timer = action->sa_sigaction;
  wrapped.sa_sigaction = handle_timer_without_registers;
  return next_sigaction(signal, &wrapped, previous);
}

int signalfd(int fd, const sigset_t *signals, int flags) { return idle_fd = (int)next_syscall(SYS_signalfd4, fd, signals, _NSIG / 8, flags); }

int intercept_poll(struct pollfd *fds, nfds_t count, int timeout_ms) {
  if (due_ns == 0 || count != 1 || fds->fd != idle_fd) return (int)next_syscall(SYS_poll, fds, count, timeout_ms);
  advance_to(due_ns);
  fds->revents = POLLIN;
  return 1;
}

/* The timer fires only while the kernel runs, so there is no process to interrupt. */
int kill(pid_t pid, int signal) { return signal == SIGALRM ? 0 : (int)next_syscall(SYS_kill, pid, signal); }

/* The kernel's main function begins with this call. If it succeeded, the kernel would execute itself again, without this library. */
int personality(unsigned long persona) {
  (void)persona;
  patch_vdso();
  errno = EPERM;
  return -1;
}

/* Knuth's MMIX generator. A lab has no secrets to protect. */
ssize_t getrandom(void *buffer, size_t length, unsigned flags) {
  (void)flags;
  for (size_t i = 0; i < length; i++) ((uint8_t *)buffer)[i] = (uint8_t)((random_state = random_state * 6364136223846793005ULL + 1442695040888963407ULL) >> 56);
  return (ssize_t)length;
}

/* Transfers exactly `length` bytes, so that timing does not depend on how they arrive. Ends the guest if the link is closed. */
static void transfer(int fd, void *data, size_t length) {
  for (char *cursor = data; length > 0;) {
    ssize_t n = fd == LINK_INPUT_FD ? read(fd, cursor, length) : write(fd, cursor, length);
    if (n == 0 || (n < 0 && errno != EINTR)) _exit(0);
    if (n > 0) cursor += n, length -= (size_t)n;
  }
}

ssize_t pwrite64(int fd, const void *data, size_t length, off64_t offset) {
  if (offset < LINK_OFFSET) return next_syscall(SYS_pwrite64, fd, data, length, offset);
  buf_add(&output, data, length);
  return (ssize_t)length;
}

ssize_t pread64(int fd, void *data, size_t length, off64_t offset) {
  static uint32_t remaining;
  struct link_page *page = data;
  if (offset < LINK_OFFSET || length != sizeof *page) return next_syscall(SYS_pread64, fd, data, length, offset);
  transfer(LINK_OUTPUT_FD, output.data, output.len);
  buf_drop(&output, output.len);
  if (remaining == 0) {
    unpin_cpu();
    transfer(LINK_INPUT_FD, &remaining, sizeof remaining);
    pin_cpu();
  }
  page->time_ns = now_ns + epoch_ns;
  page->work = work;
  page->length = remaining < sizeof page->data ? remaining : sizeof page->data;
  page->is_last = (remaining -= page->length) == 0;
  transfer(LINK_INPUT_FD, page->data, page->length);
  return (ssize_t)length;
}
