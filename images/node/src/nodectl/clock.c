/* Aligns a guest's clock with the host's, on which packets and logs are timestamped. */
#define _GNU_SOURCE
#include "nodectl.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define CLOCK_FILE LAB_FOLDER "/clock"
enum { ATTEMPTS = 20, NS_PER_SECOND = 1000000000 };

static long long to_ns(struct timespec t) { return (long long)t.tv_sec * NS_PER_SECOND + t.tv_nsec; }

static long long now_ns(void) {
  struct timespec t;
  clock_gettime(CLOCK_REALTIME, &t);
  return to_ns(t);
}

/*
 * UML boots tens of milliseconds behind, and QEMU is only accurate to a second. A new file gets its timestamp from the
 * host. That is already old when it is read, so the best attempt is the one furthest ahead.
 */
void set_clock_from_host(void) {
  long long best_ns = LLONG_MIN;
  for (int i = 0; i < ATTEMPTS; i++) {
    struct stat file;
    int fd = open(CLOCK_FILE, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600);
    long long offset_ns = fd >= 0 && fstat(fd, &file) == 0 ? to_ns(file.st_mtim) - now_ns() : LLONG_MIN;
    if (offset_ns > best_ns) best_ns = offset_ns;
    if (fd >= 0) close(fd);
    unlink(CLOCK_FILE);
  }
  long long host_ns = now_ns() + best_ns;
  if (best_ns == LLONG_MIN || clock_settime(CLOCK_REALTIME, &(struct timespec){host_ns / NS_PER_SECOND, host_ns % NS_PER_SECOND}) < 0)
    perror("cannot set the clock from " CLOCK_FILE);
}
