#define _GNU_SOURCE
#include "toa.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <netpacket/packet.h>
#include <string.h>
#include <sys/socket.h>

#include "../common/clients.h"
#include "../common/die.h"
#include "../common/segment.h"

/* Both headers of a packet, with all their options. */
#define HEADERS_MAX 160
/* Receive buffer size of the packet socket. */
#define RECEIVE_BUFFER_BYTES (4 << 20)

/* Jump targets in the BPF program, and a conditional jump to absolute targets. */
enum { IPV4 = 6, IPV6 = 12, TCP = 15, ACCEPT = 20, DROP = 21 };
#define IF(at, op, operand, yes, no) BPF_JUMP(BPF_JMP | (op) | BPF_K, operand, (yes) - (at) - 1, (no) - (at) - 1)

int open_tap(void) {
  static struct sock_filter code[] = {
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, (unsigned)(SKF_AD_OFF + SKF_AD_PKTTYPE)),
      IF(1, BPF_JEQ, PACKET_HOST, 2, DROP),
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 0),
      BPF_STMT(BPF_ALU | BPF_AND | BPF_K, 0xf0),
      IF(4, BPF_JEQ, 0x60, IPV6, 5),
      IF(5, BPF_JEQ, 0x40, IPV4, DROP),
      /* IPV4: drop non-initial fragments; load the TCP header offset into X */
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 9),
      IF(7, BPF_JEQ, IPPROTO_TCP, 8, DROP),
      BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 6),
      IF(9, BPF_JSET, IP_OFFMASK, DROP, 10),
      BPF_STMT(BPF_LDX | BPF_B | BPF_MSH, 0),
      BPF_STMT(BPF_JMP | BPF_JA, TCP - 11 - 1),
      /* IPV6 */
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 6),
      IF(13, BPF_JEQ, IPPROTO_TCP, 14, DROP),
      BPF_STMT(BPF_LDX | BPF_IMM, sizeof(struct ip6_hdr)),
      /* TCP */
      BPF_STMT(BPF_LD | BPF_B | BPF_IND, 13),
      IF(16, BPF_JSET, TH_SYN, DROP, 17),
      BPF_STMT(BPF_LD | BPF_B | BPF_IND, 12),
      BPF_STMT(BPF_ALU | BPF_AND | BPF_K, 0xf0),
      IF(19, BPF_JGT, 5 << 4, ACCEPT, DROP),
      BPF_STMT(BPF_RET | BPF_K, HEADERS_MAX),
      BPF_STMT(BPF_RET | BPF_K, 0),
  };
  struct sock_fprog filter = {sizeof code / sizeof *code, code};
  struct sockaddr_ll all = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL)};
  int buffer_bytes = RECEIVE_BUFFER_BYTES;
  /* It receives nothing until it is bound: by then it has its filter. */
  int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) < 0 ||
      bind(fd, (struct sockaddr *)&all, sizeof all) < 0)
    die("packet socket: %s", strerror(errno));
  /* Fall back to the largest unprivileged buffer size. */
  if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &buffer_bytes, sizeof buffer_bytes) < 0) setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_bytes, sizeof buffer_bytes);
  return fd;
}

void read_tap(int tap, const unsigned char served[65536]) {
  unsigned char data[HEADERS_MAX];
  ssize_t size;
  while ((size = recv(tap, data, sizeof data, 0)) >= 0) {
    struct segment s;
    struct client client;
    if (parse_segment(data, (size_t)size, &s) < 0 || !served[ntohs(s.tcp.dest)] ||
        find_client_option(data + s.options, s.options_len, OPTION_TOA, &client) < 0)
      continue;
    int v4 = s.family == AF_INET;
    struct endpoints endpoints = {.peer = v4 ? map_ipv4(&s.ip.v4.saddr) : s.ip.v6.ip6_src,
                        .local = v4 ? map_ipv4(&s.ip.v4.daddr) : s.ip.v6.ip6_dst,
                        .peer_port = s.tcp.source,
                        .local_port = s.tcp.dest};
    cache_client(&endpoints, &client);
  }
}
