/*
 * Usage: udp-server [-u|-w] NAME PORT...
 *
 * Responds to each datagram with its source and destination addresses. The response is sent from that destination
 * address, as a VIP on lo or tunl0 requires. A leading sequence number is echoed so that clients can match responses to
 * requests.
 *
 *   -w  do not respond; copy each datagram into a frame for an unused MAC address, so that captures show its receipt
 *   -u  also report the UOA client address from this or an earlier datagram of the flow, or `none`
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/in.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../common/address.h"
#include "../common/clients.h"
#include "../common/numbers.h"

#define NAME_MAX_BYTES 255
/* Maximum size of the options of an IPv4 header. */
#define OPTIONS_MAX 40

static void serve(int fd, const char *name, in_port_t port, int reads_uoa) {
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct in6_pktinfo)) + CMSG_SPACE(OPTIONS_MAX)];
  char data[2048], text[640], from[ENDPOINT_MAX], destination[ENDPOINT_MAX], uoa_client[ENDPOINT_MAX] = "none";
  struct sockaddr_in6 peer;
  struct iovec io = {data, sizeof data};
  struct msghdr message = {.msg_name = &peer, .msg_namelen = sizeof peer, .msg_iov = &io, .msg_iovlen = 1,
                           .msg_control = control, .msg_controllen = sizeof control};
  ssize_t size = recvmsg(fd, &message, 0);
  if (size < 0) return;
  struct in6_pktinfo info;
  struct client client;
  int has_pktinfo = 0, has_uoa = 0;
  char number[32] = "", uoa[ENDPOINT_MAX + 16] = "";
  for (struct cmsghdr *c = CMSG_FIRSTHDR(&message); c; c = CMSG_NXTHDR(&message, c)) {
    if (c->cmsg_level == IPPROTO_IPV6 && c->cmsg_type == IPV6_PKTINFO) memcpy(&info, CMSG_DATA(c), sizeof info), has_pktinfo = 1;
    if (c->cmsg_level == IPPROTO_IP && c->cmsg_type == IP_RECVOPTS &&
        find_client_option(CMSG_DATA(c), c->cmsg_len - CMSG_LEN(0), OPTION_UOA, &client) == 0)
      has_uoa = 1;
  }
  if (!has_pktinfo) return;
  if (reads_uoa) {
    /* Only the first datagrams of a client have the option. */
    struct endpoints endpoints = {peer.sin6_addr, info.ipi6_addr, peer.sin6_port, port};
    if (has_uoa) cache_client(&endpoints, &client);
    if (find_client(&endpoints, &client) == 0) format_endpoint(&client.address, client.port, uoa_client);
    snprintf(uoa, sizeof uoa, ",\"uoa\":\"%s\"", uoa_client);
  }
  /* Let routing choose the return path, because the request may have arrived through a tunnel. */
  info.ipi6_ifindex = 0;
  long long sequence;
  if (parse_leading_number(data, (size_t)size, LLONG_MAX, &sequence) > 0) snprintf(number, sizeof number, ",\"n\":%lld", sequence);
  int n = snprintf(text, sizeof text, "{\"server\":\"%s\",\"client\":\"%s\",\"asked\":\"%s\"%s%s}\n", name,
                   format_endpoint(&peer.sin6_addr, peer.sin6_port, from), format_endpoint(&info.ipi6_addr, port, destination), uoa, number);
  if (n < 0 || (size_t)n >= sizeof text) return; /* main limits the length of a name */
  io = (struct iovec){text, (size_t)n};
  /* Keep only the address from the request's ancillary data. */
  message.msg_controllen = CMSG_SPACE(sizeof info);
  struct cmsghdr *header = CMSG_FIRSTHDR(&message);
  *header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof info), .cmsg_level = IPPROTO_IPV6, .cmsg_type = IPV6_PKTINFO};
  memcpy(CMSG_DATA(header), &info, sizeof info);
  if (sendmsg(fd, &message, 0) < 0) perror("udp-server: sendmsg");
}

/* IEEE 802 local experimental EtherType 2. */
#define ETHER_RECEIPT 0x88b6

/* Returns whether an interface is Ethernet, as opposed to a tunnel or loopback. */
static int is_ethernet(int fd, unsigned index) {
  struct ifreq r = {0};
  return if_indextoname(index, r.ifr_name) && ioctl(fd, SIOCGIFHWADDR, &r) == 0 && r.ifr_hwaddr.sa_family == ARPHRD_ETHER;
}

static unsigned find_first_ethernet(int fd) {
  struct if_nameindex *all = if_nameindex();
  unsigned found = 0;
  for (struct if_nameindex *i = all; i && i->if_index && !found; i++)
    if (is_ethernet(fd, i->if_index)) found = i->if_index;
  if_freenameindex(all);
  return found;
}

/*
 * Receives a datagram and sends a receipt on its ingress interface, or on the first Ethernet one if it was tunnelled.
 */
static void receive(int fd, int packet_fd) {
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct in6_pktinfo))];
  char data[1400];
  struct iovec io = {data, sizeof data};
  struct msghdr message = {.msg_iov = &io, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control};
  ssize_t size = recvmsg(fd, &message, 0);
  struct in6_pktinfo info = {0};
  for (struct cmsghdr *c = CMSG_FIRSTHDR(&message); c; c = CMSG_NXTHDR(&message, c))
    if (c->cmsg_level == IPPROTO_IPV6 && c->cmsg_type == IPV6_PKTINFO) memcpy(&info, CMSG_DATA(c), sizeof info);
  unsigned ifindex = is_ethernet(packet_fd, info.ipi6_ifindex) ? info.ipi6_ifindex : find_first_ethernet(packet_fd);
  struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_protocol = htons(ETHER_RECEIPT), .sll_ifindex = (int)ifindex, .sll_halen = 6,
                           .sll_addr = {0x02, 0x6c, 0x76, 0x73, 0x6c, 0x62}};
  if (size > 0 && sendto(packet_fd, data, (size_t)size, 0, (struct sockaddr *)&to, sizeof to) < 0) perror("udp-server: receipt");
}

int main(int argc, char **argv) {
  int on = 1, off = 0, reads_uoa = 0, one_way = 0, option;
  while ((option = getopt(argc, argv, "+uw")) != -1) {
    if (option == 'u') reads_uoa = 1;
    else if (option == 'w') one_way = 1;
    else return 2;
  }
  argv += optind;
  int n = argc - optind - 1;
  if (n < 1) {
    fputs("usage: udp-server [-u|-w] NAME PORT...\n", stderr);
    return 2;
  }
  const char *name = argv[0];
  if (strlen(name) > NAME_MAX_BYTES) {
    fprintf(stderr, "udp-server: NAME: expected at most %d characters, not \"%s\"\n", NAME_MAX_BYTES, name);
    return 2;
  }
  struct pollfd *polls = calloc((size_t)n, sizeof *polls);
  in_port_t *ports = calloc((size_t)n, sizeof *ports);
  if (!polls || !ports) {
    perror("udp-server");
    return 1;
  }
  for (int i = 0; i < n; i++) {
    ports[i] = htons((in_port_t)require_int_argument("PORT", argv[i + 1], 1, 65535));
    struct sockaddr_in6 destination = {.sin6_family = AF_INET6, .sin6_port = ports[i]};
    int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) < 0 ||
        setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on) < 0 ||
        (reads_uoa && setsockopt(fd, IPPROTO_IP, IP_RECVOPTS, &on, sizeof on) < 0) ||
        bind(fd, (struct sockaddr *)&destination, sizeof destination) < 0) {
      fprintf(stderr, "udp-server: port %s: %s\n", argv[i + 1], strerror(errno));
      return 1;
    }
    polls[i] = (struct pollfd){fd, POLLIN, 0};
  }
  int packet_fd = one_way ? socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
  if (one_way && packet_fd < 0) {
    perror("udp-server: packet socket");
    return 1;
  }
  for (;;) {
    if (poll(polls, (nfds_t)n, -1) < 0) continue;
    for (int i = 0; i < n; i++)
      if (polls[i].revents && one_way) receive(polls[i].fd, packet_fd);
      else if (polls[i].revents) serve(polls[i].fd, name, ports[i], reads_uoa);
  }
}
