#define _GNU_SOURCE
#include "capture.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../common/die.h"

enum {
  SNAPLEN_BYTES = 2048,
  BATCH_FRAMES = 128,
  /* The kernel doubles this, which then holds about 50,000 full-size frames. */
  SOCKET_BUFFER_BYTES = 64 << 20,
  SYNC_INDEX = 0xffff,
  INDEX_BYTES = 2,
  MAC_BYTES = 2 * ETH_ALEN,
  VLAN_TAG_BYTES = 4,
};

static struct pollfd *sockets;
/* Big-endian, as in a sync record. */
static uint32_t *drop_counts;
static size_t segment_count;

void open_capture(char **segments, struct buf *pcap) {
  for (segment_count = 0; segments[segment_count];) segment_count++;
  sockets = calloc(segment_count + 1, sizeof *sockets);
  drop_counts = calloc(segment_count + 1, sizeof *drop_counts);
  if (!sockets || !drop_counts) die("out of memory");
  for (size_t i = 0; i < segment_count; i++) {
    int on = 1, size = SOCKET_BUFFER_BYTES, fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);
    /* The fabric's bridges are promiscuous. */
    struct sockaddr_ll link = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = (int)if_nametoindex(segments[i])};
    if (!link.sll_ifindex || setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof size) || setsockopt(fd, SOL_SOCKET, SO_TIMESTAMP, &on, sizeof on) ||
        setsockopt(fd, SOL_PACKET, PACKET_AUXDATA, &on, sizeof on) || bind(fd, (void *)&link, sizeof link))
      die("cannot capture on %s: %s", segments[i], strerror(errno));
    sockets[i] = (struct pollfd){fd, POLLIN, 0};
  }
  /* See pcap-savefile(5). */
  buf_add(pcap, (uint32_t[]){0xa1b2c3d4, 0x40002, 0, 0, SNAPLEN_BYTES + INDEX_BYTES + VLAN_TAG_BYTES, 1}, 6 * sizeof(uint32_t));
}

static void add_record_header(struct buf *pcap, struct timeval time, size_t captured, size_t length, size_t index) {
  uint32_t header[] = {(uint32_t)time.tv_sec, (uint32_t)time.tv_usec, (uint32_t)captured + INDEX_BYTES, (uint32_t)length + INDEX_BYTES};
  buf_add(pcap, header, sizeof header);
  buf_add(pcap, &(uint16_t){htons((uint16_t)index)}, INDEX_BYTES);
}

/* Writes some frames of a segment, and returns their number. */
static int read_frames(size_t index, struct buf *pcap) {
  static char frames[BATCH_FRAMES][SNAPLEN_BYTES];
  static struct { _Alignas(struct cmsghdr) char bytes[CMSG_SPACE(sizeof(struct timeval)) + CMSG_SPACE(sizeof(struct tpacket_auxdata))]; } controls[BATCH_FRAMES];
  static struct iovec parts[BATCH_FRAMES];
  static struct mmsghdr messages[BATCH_FRAMES];
  for (int i = 0; i < BATCH_FRAMES; i++) {
    parts[i] = (struct iovec){frames[i], SNAPLEN_BYTES};
    messages[i].msg_hdr = (struct msghdr){.msg_iov = &parts[i], .msg_iovlen = 1, .msg_control = &controls[i], .msg_controllen = sizeof controls[i]};
  }
  int count = recvmmsg(sockets[index].fd, messages, BATCH_FRAMES, MSG_DONTWAIT, NULL);
  for (int i = 0; i < count; i++) {
    struct cmsghdr *time = CMSG_FIRSTHDR(&messages[i].msg_hdr);
    struct cmsghdr *auxiliary = time ? CMSG_NXTHDR(&messages[i].msg_hdr, time) : NULL;
    if (!auxiliary) die("a captured frame lacks its time or its length");
    const struct tpacket_auxdata *details = (void *)CMSG_DATA(auxiliary);
    size_t tag_bytes = details->tp_status & TP_STATUS_VLAN_VALID ? VLAN_TAG_BYTES : 0; /* the kernel has taken the tag out */
    add_record_header(pcap, *(struct timeval *)(void *)CMSG_DATA(time), messages[i].msg_len + tag_bytes, details->tp_len + tag_bytes, index);
    buf_add(pcap, frames[i], MAC_BYTES);
    buf_add(pcap, (uint16_t[]){htons(details->tp_vlan_tpid), htons(details->tp_vlan_tci)}, tag_bytes);
    buf_add(pcap, frames[i] + MAC_BYTES, messages[i].msg_len - MAC_BYTES);
  }
  return count;
}

void read_capture(int64_t time_us, struct buf *pcap) {
  poll(sockets, segment_count, 0);
  for (size_t i = 0; i < segment_count; i++) {
    struct tpacket_stats statistics = {0};
    if (!sockets[i].revents) continue;
    /* A socket reports an error once if its bridge was down. */
    if (sockets[i].revents & POLLERR) getsockopt(sockets[i].fd, SOL_SOCKET, SO_ERROR, &(int){0}, &(socklen_t){sizeof(int)});
    /* Only a full buffer drops frames. */
    if (read_frames(i, pcap) < BATCH_FRAMES) continue;
    /* A forwarding loop refills the buffer. The limit is more than it holds. */
    for (int batch = 0; batch < 2 * SOCKET_BUFFER_BYTES / 512 / BATCH_FRAMES && read_frames(i, pcap) == BATCH_FRAMES;) batch++;
    getsockopt(sockets[i].fd, SOL_PACKET, PACKET_STATISTICS, &statistics, &(socklen_t){sizeof statistics});
    drop_counts[i] = htonl(ntohl(drop_counts[i]) + statistics.tp_drops);
  }
  size_t len = segment_count * sizeof *drop_counts;
  add_record_header(pcap, (struct timeval){time_us / 1000000, time_us % 1000000}, len, len, SYNC_INDEX);
  buf_add(pcap, drop_counts, len);
}

void close_capture(void) {
  for (size_t i = 0; i < segment_count; i++) close(sockets[i].fd);
  free(sockets);
  free(drop_counts);
}
