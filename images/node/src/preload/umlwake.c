/*
 * Preloaded into User-Mode Linux to fix lost receive interrupts, which leave a packet queued until the next one
 * arrives, possibly seconds later. There are two causes (Linux 7.2, arch/um):
 *
 * - The kernel reads many epoll events into one array (os_waiting_for_events_epoll, os-Linux/irq.c). While it handles
 *   the first, another signal can overwrite the rest, and epoll reports each only once. This library returns one event
 *   at a time.
 * - The kernel sleeps even if a signal arrived while interrupts were disabled (os_idle_sleep, os-Linux/time.c, checks
 *   only for the timer signal). This library skips that sleep.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>

typedef int epoll_wait_function(int, struct epoll_event *, int, int);
typedef int sigaction_function(int, const struct sigaction *, struct sigaction *);
typedef int poll_function(struct pollfd *, nfds_t, int);
typedef int signalfd_function(int, const sigset_t *, int);

/* Use an alias, because glibc declares the array argument of poll() as write-only. */
poll_function intercept_poll __asm__("poll");

static epoll_wait_function *next_epoll_wait;
static sigaction_function *next_sigaction;
static poll_function *next_poll;
static signalfd_function *next_signalfd;

/* The kernel's SIGIO handler. */
static void (*handler)(int, siginfo_t *, void *);
/* Whether SIGIO has arrived since the last epoll_wait(). */
static volatile sig_atomic_t sigio_pending;
/* The descriptor that the kernel sleeps on. */
static int idle_fd = -1;

__attribute__((constructor)) static void resolve_symbols(void) {
  next_epoll_wait = (epoll_wait_function *)dlsym(RTLD_NEXT, "epoll_wait");
  next_sigaction = (sigaction_function *)dlsym(RTLD_NEXT, "sigaction");
  next_poll = (poll_function *)dlsym(RTLD_NEXT, "poll");
  next_signalfd = (signalfd_function *)dlsym(RTLD_NEXT, "signalfd");
}

static void on_sigio(int number, siginfo_t *info, void *context) {
  sigio_pending = 1;
  handler(number, info, context);
}

int sigaction(int number, const struct sigaction *action, struct sigaction *old) {
  struct sigaction wrapped;
  void (*previous)(int, siginfo_t *, void *) = handler;
  if (number == SIGIO && action && (action->sa_flags & SA_SIGINFO)) {
    handler = action->sa_sigaction;
    wrapped = *action;
    wrapped.sa_sigaction = on_sigio;
    action = &wrapped;
  }
  int result = next_sigaction(number, action, old);
  if (old && old->sa_sigaction == on_sigio) old->sa_sigaction = previous;
  return result;
}

int epoll_wait(int set, struct epoll_event *events, int max_events, int timeout_ms) {
  /* Only a kernel helper thread makes blocking calls. */
  if (timeout_ms != 0) return next_epoll_wait(set, events, max_events, timeout_ms);
  sigio_pending = 0;
  return next_epoll_wait(set, events, 1, 0);
}

int signalfd(int descriptor, const sigset_t *signals, int flags) {
  return idle_fd = next_signalfd(descriptor, signals, flags);
}

int intercept_poll(struct pollfd *fds, nfds_t count, int timeout_ms) {
  if (count != 1 || fds->fd != idle_fd) return next_poll(fds, count, timeout_ms);
  sigset_t io, previous;
  sigemptyset(&io);
  sigaddset(&io, SIGIO);
  sigprocmask(SIG_BLOCK, &io, &previous);
  int ready = -1, error = EINTR;
  if (!sigio_pending) {
    ready = ppoll(fds, count, NULL, &previous);
    error = errno;
  }
  sigprocmask(SIG_SETMASK, &previous, NULL);
  errno = error;
  return ready;
}
