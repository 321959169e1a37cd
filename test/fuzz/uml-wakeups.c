/* Mimics how User-Mode Linux waits for NIC events and prints the results, to test images/node/src/preload/umlwake.c. */
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <unistd.h>

static volatile sig_atomic_t signals;

static void handler(int number, siginfo_t *info, void *context) {
  (void)number, (void)info, (void)context;
  signals++;
}

int main(void) {
  struct sigaction action = {.sa_sigaction = handler, .sa_flags = SA_SIGINFO | SA_RESTART}, before;
  sigaction(SIGIO, &action, NULL);
  /* The kernel briefly saves and restores the handler. */
  sigaction(SIGIO, NULL, &before);
  sigaction(SIGIO, &before, NULL);

  int set = epoll_create(64);
  struct epoll_event events[64], event = {.events = EPOLLIN | EPOLLET};
  for (int i = 0; i < 3; i++) {
    int nic[2];
    if (pipe(nic) < 0 || write(nic[1], "x", 1) != 1) return 1;
    epoll_ctl(set, EPOLL_CTL_ADD, nic[0], &event);
  }
  for (int n = 1; n > 0;) printf("%d events\n", n = epoll_wait(set, events, 64, 0));

  sigset_t timer;
  sigemptyset(&timer);
  sigaddset(&timer, SIGALRM);
  sigprocmask(SIG_BLOCK, &timer, NULL);
  struct pollfd wake = {signalfd(-1, &timer, SFD_CLOEXEC), POLLIN, 0};
  raise(SIGIO);
  alarm(1);
  int n = poll(&wake, 1, -1);
  printf("%d signal, then it %s\n", signals, n < 0 && errno == EINTR ? "stays awake" : "sleeps until the timer");
  n = epoll_wait(set, events, 64, 0);
  printf("%d events, then it %s\n", n, poll(&wake, 1, -1) == 1 ? "sleeps until the timer" : "stays awake");
}
