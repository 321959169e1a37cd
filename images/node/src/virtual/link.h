/*
 * The link between guest-engine, which runs in a guest kernel, and the process that controls it. The guest must stand still
 * while that process works, clock included, and only a blocking call of the kernel itself achieves that. So guest-engine
 * reads and writes a file on hostfs beyond LINK_OFFSET, and umlclock.so redirects these calls to two descriptors.
 */
#ifndef LINK_H
#define LINK_H

#include <stdint.h>

#define LINK_OFFSET (1LL << 40)
#define LINK_INPUT_FD 3
#define LINK_OUTPUT_FD 4

/* What a read returns. hostfs always reads whole pages. The input consists of messages, each preceded by a uint32 length. */
struct link_page {
  int64_t time_ns; /* the virtual wall clock */
  struct work { uint64_t system_calls, page_faults; } work; /* since the boot */
  uint32_t length, is_last; /* of this part of a message */
  char data[4064];
};

#endif
