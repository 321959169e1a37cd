#define _GNU_SOURCE
#include "affinity.h"

#include <sched.h>
#include <stdio.h>
#include <sys/times.h>

/* In the hundredths of a second that times(2) counts. Unlike the clocks, it is not virtual. */
#define HOLD_TICKS 25

static cpu_set_t allowed;
static int is_released, held_cpu = -1;

void unpin_cpu(void) {
  static clock_t released_ticks;
  clock_t ticks = times(&(struct tms){0});
  if (held_cpu < 0) sched_getaffinity(0, sizeof allowed, &allowed);
  else if (ticks - released_ticks < HOLD_TICKS) return;
  released_ticks = ticks;
  is_released = sched_setaffinity(0, sizeof allowed, &allowed) == 0;
}

void pin_cpu(void) {
  int cpu = is_released ? sched_getcpu() : -1;
  is_released = 0;
  if (cpu < 0) return;
  cpu_set_t set;
  CPU_ZERO(&set);
  CPU_SET((size_t)cpu, &set);
  if (cpu != held_cpu) {
    /* Without this file (CONFIG_PROC_CHILDREN), nothing is held. */
    FILE *children = fopen("/proc/thread-self/children", "re");
    if (!children) return;
    for (int pid; fscanf(children, "%d", &pid) == 1;) sched_setaffinity(pid, sizeof set, &set);
    fclose(children);
  }
  sched_setaffinity(0, sizeof set, &set);
  held_cpu = cpu;
}
