/* Address resolution that leaves the neighbour cache alone. The capture shows who replies. */
#define _GNU_SOURCE
#include <errno.h>
#include <linux/if_packet.h>
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netinet/in.h>
#include <poll.h>
#include <string.h>
#include <time.h>

#include "../common/die.h"
#include "netctl.h"

/* A second owner of an address can be slower than the first, so it gets several queries and some time after the last. */
enum { QUERY_COUNT = 3, REPLY_TIMEOUT_MS = 1000, LATE_REPLY_MS = 20, DISCARD_PORT = 9, NDP_HOP_LIMIT = 255 };

/* In ARP and in NDP, a reply has its type and the resolved address at fixed offsets. */
struct reply_format {
  size_t type_offset, address_offset;
  unsigned char type;
};

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int wait_for_reply(int fd, struct reply_format format, const struct ip_address *target) {
  unsigned char reply[256];
  /* Other packets must not prolong the wait. */
  long left_ms = REPLY_TIMEOUT_MS, deadline_ms = now_ms() + left_ms;
  for (; left_ms > 0 && poll(&(struct pollfd){fd, POLLIN, 0}, 1, (int)left_ms) > 0; left_ms = deadline_ms - now_ms())
    if (recv(fd, reply, sizeof reply, 0) >= (ssize_t)(format.address_offset + target->len) && reply[format.type_offset] == format.type &&
        memcmp(reply + format.address_offset, target->bytes, target->len) == 0)
      return 1;
  return 0;
}

/* Finds the address from which the node would reach the target. Returns whether there is a route. */
static int find_source(const char *device, struct ip_address target, struct sockaddr_storage *source) {
  int fd = socket(target.socket.ss_family, SOCK_DGRAM, 0);
  /* The port has the same offset in both families. */
  ((struct sockaddr_in *)&target.socket)->sin_port = htons(DISCARD_PORT);
  return setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, device, (socklen_t)strlen(device)) == 0 &&
         connect(fd, (void *)&target.socket, target.socket_len) == 0 && getsockname(fd, (void *)source, &(socklen_t){sizeof *source}) == 0;
}

/* RFC 826. `fd` is a packet socket that is bound to `link`. */
static void query_arp(int fd, struct sockaddr_ll link, const struct sockaddr_in *source, const struct ip_address *target) {
  struct ether_arp query = {.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, 4, htons(ARPOP_REQUEST)}};
  struct reply_format format = {offsetof(struct arphdr, ar_op) + 1, offsetof(struct ether_arp, arp_spa), ARPOP_REPLY};
  memcpy(query.arp_sha, link.sll_addr, ETH_ALEN);
  memcpy(query.arp_spa, &source->sin_addr, 4);
  memset(query.arp_tha, 0xff, ETH_ALEN);
  memcpy(query.arp_tpa, target->bytes, 4);
  memset(link.sll_addr, 0xff, ETH_ALEN);
  for (int i = 0; i < QUERY_COUNT && sendto(fd, &query, sizeof query, 0, (void *)&link, sizeof link) > 0 && wait_for_reply(fd, format, target); i++) {}
}

/* RFC 4861 section 4.3. The kernel computes the checksum. */
static void query_ndp(struct sockaddr_ll link, struct sockaddr_in6 *source, const struct ip_address *target) {
  struct { struct nd_neighbor_solicit head; struct nd_opt_hdr option; unsigned char mac[ETH_ALEN]; } query = {
      .head.nd_ns_type = ND_NEIGHBOR_SOLICIT, .option = {ND_OPT_SOURCE_LINKADDR, 1}};
  struct reply_format format = {0, offsetof(struct nd_neighbor_advert, nd_na_target), ND_NEIGHBOR_ADVERT};
  /* The solicited-node address (RFC 4291 section 2.7.1). */
  struct sockaddr_in6 group = {.sin6_family = AF_INET6, .sin6_addr.s6_addr = {0xff, 2, [11] = 1, 0xff}, .sin6_scope_id = (uint32_t)link.sll_ifindex};
  memcpy(group.sin6_addr.s6_addr + 13, target->bytes + 13, 3);
  memcpy(&query.head.nd_ns_target, target->bytes, 16);
  memcpy(query.mac, link.sll_addr, ETH_ALEN);
  int fd = socket(AF_INET6, SOCK_RAW, IPPROTO_ICMPV6);
  if (setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &(int){NDP_HOP_LIMIT}, sizeof(int)) < 0 || bind(fd, (void *)source, sizeof *source) < 0)
    die("cannot send a neighbour solicitation: %s", strerror(errno));
  for (int i = 0; i < QUERY_COUNT && sendto(fd, &query, sizeof query, 0, (void *)&group, sizeof group) > 0 && wait_for_reply(fd, format, target); i++) {}
}

int resolve_address(const char *device, const char *address) {
  struct ip_address target = require_address(address);
  struct sockaddr_storage source;
  struct sockaddr_ll link = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_ifindex = require_device(device)};
  int fd = socket(AF_PACKET, SOCK_DGRAM, 0);
  if (bind(fd, (void *)&link, sizeof link) < 0 || getsockname(fd, (void *)&link, &(socklen_t){sizeof link}) < 0) die("%s: %s", device, strerror(errno));
  if (!find_source(device, target, &source)) return 0; /* the check reports that no node replied */
  if (source.ss_family == AF_INET) query_arp(fd, link, (void *)&source, &target);
  else query_ndp(link, (void *)&source, &target);
  poll(NULL, 0, LATE_REPLY_MS);
  return 0;
}
