/* The kernel state that `monitor` can read. */
#ifndef MONITOR_H
#define MONITOR_H

#include "../common/buf.h"

/* One reading. `config` omits the counters and is used to detect changes; `all` is printed. */
struct snapshot {
  struct buf config, all;
};

/* These return -1 if the state cannot be read. */
int read_ipvs(struct snapshot *to);
int read_routes(struct snapshot *to);

#endif
