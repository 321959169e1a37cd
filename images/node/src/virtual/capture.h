/*
 * The packet capture of guest-engine, in the output format of capture/capture.c. It is read at the end of each turn, so the
 * controlling process always has every frame. It avoids libpcap's ring, each page of which costs a guest two page faults.
 */
#ifndef GUEST_CAPTURE_H
#define GUEST_CAPTURE_H

#include <stdint.h>

#include "../common/buf.h"

/* Starts capturing on these bridges of the current network namespace, and writes the file header. The list ends with NULL. */
void open_capture(char **segments, struct buf *pcap);
/* Writes the frames that are waiting, and a sync record. */
void read_capture(int64_t time_us, struct buf *pcap);
void close_capture(void);

#endif
