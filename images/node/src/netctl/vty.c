/* FRR's vty socket (vtysh_read in lib/vty.c). A command ends with NUL, and its output with three of them and the status. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "../common/buf.h"
#include "../common/die.h"
#include "netctl.h"

enum { TRAILER_BYTES = 4 };

/* Prints the output of a command, and returns whether it has failed. */
static int run_command(int fd, const char *command) {
  struct buf output = {0};
  char part[16384];
  send(fd, command, strlen(command) + 1, MSG_NOSIGNAL);
  while (output.len < TRAILER_BYTES || memcmp(output.data + output.len - TRAILER_BYTES, "\0\0", 3) != 0) {
    ssize_t n = read(fd, part, sizeof part);
    if (n <= 0) die("the daemon has closed the connection");
    buf_add(&output, part, (size_t)n);
  }
  fwrite(output.data, 1, output.len - TRAILER_BYTES, stdout);
  /* With CMD_WARNING, which is 1, the output says that there is nothing to show. */
  int has_failed = output.data[output.len - 1] > 1;
  buf_free(&output);
  return has_failed;
}

int query_daemon(const char *name, char **commands) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  int fd = socket(AF_UNIX, SOCK_STREAM, 0);
  snprintf(address.sun_path, sizeof address.sun_path, "/run/frr/%s.vty", name);
  if (connect(fd, (void *)&address, sizeof address) < 0) die("%s is not running: %s", name, strerror(errno));
  int has_failed = run_command(fd, "enable");
  while (*commands && !has_failed) has_failed = run_command(fd, *commands++);
  return has_failed;
}
