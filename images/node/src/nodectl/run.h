/* A child process whose standard streams are connected to this process. */
#ifndef RUN_H
#define RUN_H

#include <sys/types.h>

#include "frames.h"

struct run {
  pid_t pid;
  int tty;
  int in, out, err; /* this process's ends; with a terminal, in == out and err is -1 */
};

/* Starts a command, in the network namespace `netns` unless that is -1. Exits on failure. */
void run_start(struct run *r, const struct run_request *request, int netns);

/* Reads up to `max_len` bytes of a command's output. Returns the count, 0 at EOF, or -1 if no data is available. */
ssize_t run_read(int fd, char *to, size_t max_len);

#endif
