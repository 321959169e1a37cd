#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "die.h"
#include "http3.h"

void http3_require(char **argv) {
  char name[64];
  snprintf(name, sizeof name, "%s-http3", PROGRAM);
  execvp(name, argv);
  die("cannot run %s: %s", name, strerror(errno));
}

/* These are unreachable after http3_require. */
#pragma GCC diagnostic ignored "-Wunused-parameter"
struct http3 *http3_open(int fd) { abort(); }
ssize_t http3_send(struct http3 *h, const char *head, size_t len) { abort(); }
ssize_t http3_recv(struct http3 *h, void *data, size_t len) { abort(); }
long http3_timeout_ms(struct http3 *h) { abort(); }
void http3_close(struct http3 *h) { abort(); }
