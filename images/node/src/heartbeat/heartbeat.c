/*
 * Usage: heartbeat INTERVAL_MS LATE_MS BEAT_MS
 *
 * Detects node stalls. Wakes every INTERVAL_MS and adds up how late it is, because a daemon needs many wake-ups to act.
 * More than LATE_MS within one BEAT_MS means that the node was starved of CPU or paused. Each stall is printed as a JSON
 * line, with wall-clock times in microseconds. At startup and every BEAT_MS, this line confirms that all earlier stalls
 * have been reported, and gives the delay that was not part of one:
 *   {"at":..,"late":0,"jitter":..}
 */
#define _GNU_SOURCE
#include <stdio.h>
#include <time.h>

#include "../common/numbers.h"

static long long now_us(clockid_t clock) {
  struct timespec t;
  clock_gettime(clock, &t);
  return t.tv_sec * 1000000LL + t.tv_nsec / 1000;
}

/* Maximum value of an argument, in milliseconds: a day. */
#define MAX_ARGUMENT_MS 86400000

int main(int argc, char **argv) {
  if (argc != 4) {
    fputs("usage: heartbeat INTERVAL_MS LATE_MS BEAT_MS\n", stderr);
    return 2;
  }
  long long interval_us = require_int_argument("INTERVAL_MS", argv[1], 1, MAX_ARGUMENT_MS) * 1000, threshold_us = require_int_argument("LATE_MS", argv[2], 1, MAX_ARGUMENT_MS) * 1000;
  long long beat_us = require_int_argument("BEAT_MS", argv[3], 1, MAX_ARGUMENT_MS) * 1000;
  setvbuf(stdout, NULL, _IOLBF, 0);
  long long next_us = now_us(CLOCK_MONOTONIC), last_beat_us = next_us - beat_us, delayed_us = 0;
  for (;;) {
    struct timespec until = {next_us / 1000000, next_us % 1000000 * 1000};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL) != 0) continue;
    long long late_us = now_us(CLOCK_MONOTONIC) - next_us;
    delayed_us += late_us;
    if (delayed_us > threshold_us) {
      printf("{\"at\":%lld,\"late\":%lld}\n", now_us(CLOCK_REALTIME), delayed_us);
      delayed_us = 0;
    }
    if (next_us - last_beat_us >= beat_us) {
      printf("{\"at\":%lld,\"late\":0,\"jitter\":%lld}\n", now_us(CLOCK_REALTIME), delayed_us);
      delayed_us = 0;
      last_beat_us = next_us;
    }
    next_us = late_us > interval_us ? now_us(CLOCK_MONOTONIC) + interval_us : next_us + interval_us;
  }
}
