/*
 * Usage: capture FILTER SEGMENT...
 *
 * Captures the frames that match a pcap-filter(7) expression on several bridges, and writes them in batches. Every
 * write costs the engine and the CLI more CPU time than forwarding a packet costs the lab.
 *
 * The output is one pcap stream. The data of each record starts with the index of its segment, and all numbers in it
 * are big-endian:
 *   uint16 index, then the frame
 *   uint16 0xffff, then one uint32 per segment: how many frames it has dropped so far
 * The second form is a sync record. Every frame captured up to its timestamp precedes it. One is written at startup,
 * one for each byte on stdin, and a last one when stdin closes.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <pcap/pcap.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "../common/buf.h"
#include "../common/die.h"

enum {
  /* Without a snapshot length, every queued frame reserves space for the largest possible frame. */
  SNAPLEN_BYTES = 2048,
  /* The segments share this much, within the limits for one. The largest buffer holds the download of a few megabytes. */
  TOTAL_BUFFER_BYTES = 96 << 20,
  MIN_BUFFER_BYTES = 8 << 20,
  MAX_BUFFER_BYTES = 32 << 20,
  /* More than a buffer holds. */
  MAX_QUEUED_FRAMES = MAX_BUFFER_BYTES / 512,
  /* Frames wait in the buffers for this long, unless more than BURST_FRAMES have just arrived. */
  BATCH_MS = 50,
  BURST_FRAMES = 512,
  SYNC_INDEX = 0xffff,
};

static struct segment {
  const char *name;
  pcap_t *pcap;
  uint32_t dropped;
} *segments;
static size_t segment_count;
static pcap_dumper_t *output;

static void write_record(size_t index, struct pcap_pkthdr header, const void *data) {
  static struct buf record;
  buf_drop(&record, record.len);
  buf_add(&record, &(uint16_t){htons((uint16_t)index)}, sizeof(uint16_t));
  buf_add(&record, data, header.caplen);
  header.caplen += sizeof(uint16_t);
  header.len += sizeof(uint16_t);
  pcap_dump((u_char *)output, &header, (u_char *)record.data);
}

static void on_frame(u_char *segment, const struct pcap_pkthdr *header, const u_char *frame) {
  write_record((size_t)((struct segment *)segment - segments), *header, frame);
}

/* Writes the frames that are waiting, and returns their number. */
static int write_frames(void) {
  int total = 0;
  for (struct segment *s = segments; s < segments + segment_count; s++) {
    int count = pcap_dispatch(s->pcap, MAX_QUEUED_FRAMES, on_frame, (u_char *)s);
    if (count < 0) die("%s: %s", s->name, pcap_geterr(s->pcap));
    total += count;
  }
  return total;
}

static void write_sync(void) {
  struct pcap_pkthdr header;
  struct buf counts = {0};
  int has_dropped = 0;
  gettimeofday(&header.ts, NULL);
  write_frames();
  for (struct segment *s = segments; s < segments + segment_count; s++) {
    struct pcap_stat statistics;
    if (pcap_stats(s->pcap, &statistics) < 0) die("%s: %s", s->name, pcap_geterr(s->pcap));
    has_dropped |= statistics.ps_drop != s->dropped;
    s->dropped = statistics.ps_drop;
    buf_add(&counts, &(uint32_t){htonl(s->dropped)}, sizeof(uint32_t));
  }
  /* The counts can include frames that arrived after the timestamp. */
  if (has_dropped) {
    gettimeofday(&header.ts, NULL);
    write_frames();
  }
  header.caplen = header.len = (bpf_u_int32)counts.len;
  write_record(SYNC_INDEX, header, counts.data);
  buf_free(&counts);
}

static pcap_t *open_segment(const char *name, const char *filter) {
  char error[PCAP_ERRBUF_SIZE];
  struct bpf_program program;
  pcap_t *pcap = pcap_create(name, error);
  if (!pcap) die("%s: %s", name, error);
  pcap_set_snaplen(pcap, SNAPLEN_BYTES);
  int share = TOTAL_BUFFER_BYTES / (int)segment_count;
  pcap_set_buffer_size(pcap, share < MIN_BUFFER_BYTES ? MIN_BUFFER_BYTES : share > MAX_BUFFER_BYTES ? MAX_BUFFER_BYTES : share);
  pcap_set_promisc(pcap, 1);
  /* Otherwise the kernel keeps the latest frames from us until its own timer expires. */
  pcap_set_immediate_mode(pcap, 1);
  if (pcap_activate(pcap) < 0) die("%s: %s", name, pcap_geterr(pcap));
  if (pcap_setnonblock(pcap, 1, error) < 0) die("%s: %s", name, error);
  if (filter[0] == '\0') return pcap;
  if (pcap_compile(pcap, &program, filter, 1, PCAP_NETMASK_UNKNOWN) < 0 || pcap_setfilter(pcap, &program) < 0) die("%s", pcap_geterr(pcap));
  pcap_freecode(&program);
  return pcap;
}

int main(int argc, char **argv) {
  static char output_buffer[1 << 16];
  if (argc < 3 || argc - 2 > SYNC_INDEX) die("usage: capture FILTER SEGMENT...");
  segment_count = (size_t)argc - 2;
  segments = calloc(segment_count, sizeof *segments);
  struct pollfd *polls = calloc(1 + segment_count, sizeof *polls);
  if (!segments || !polls) die("out of memory");
  polls[0] = (struct pollfd){STDIN_FILENO, POLLIN, 0};
  for (size_t i = 0; i < segment_count; i++) {
    segments[i] = (struct segment){argv[2 + i], open_segment(argv[2 + i], argv[1]), 0};
    polls[1 + i] = (struct pollfd){pcap_get_selectable_fd(segments[i].pcap), POLLIN, 0};
  }
  setvbuf(stdout, output_buffer, _IOFBF, sizeof output_buffer);
  if (!(output = pcap_dump_fopen(pcap_open_dead(DLT_EN10MB, SNAPLEN_BYTES + sizeof(uint16_t)), stdout))) die("cannot write the pcap header");
  write_sync();
  for (int is_open = 1, count = 0; pcap_dump_flush(output) == 0 && is_open;) {
    if (count == 0) poll(polls, 1 + segment_count, -1);
    else poll(polls, 1, count > BURST_FRAMES ? 0 : BATCH_MS);
    count = write_frames();
    if (!polls[0].revents) continue;
    is_open = read(STDIN_FILENO, &(char){0}, 1) > 0;
    write_sync();
  }
  free(polls);
  return 0;
}
