/* nodectl await CONDITION...: blocks until each condition has been met. */
#define _GNU_SOURCE
#include <time.h>

#include "../common/die.h"
#include "nodectl.h"
#include "ready.h"

int await_main(int argc, char **argv) {
  struct timespec pause = {0, READY_POLL_MS * 1000L * 1000L};
  for (int i = 0; i < argc; i++) {
    if (!is_condition(argv[i])) die("invalid condition %s: expected tcp:PORT, udp:PORT, sctp:PORT or a path", argv[i]);
    while (!is_condition_met(argv[i])) nanosleep(&pause, NULL);
  }
  return 0;
}
