/*
 * Usage: udp-server [-u|-w] NAME PORT...
 *
 * Responds to each datagram with its source and destination addresses. The response is sent from that destination
 * address, as a VIP on lo or tunl0 requires. A leading sequence number is echoed so that clients can match responses to
 * requests. A PROXY protocol header before it is skipped. The response is padded to the size of a larger request.
 *
 *   -w  do not respond; copy each datagram into a frame for an unused MAC address, so that captures show its receipt
 *   -u  also report the UOA client address from this or an earlier datagram of the flow, or `none`; UOA may be an
 *       IPv4 option or a header of IP protocol 248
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
#define DATAGRAM_MAX 16384
/* Maximum size of the options of an IPv4 header. */
#define OPTIONS_MAX 40

/* The protocol that carries UOA and then UDP (`uoa_mode opp`, include/uoa.h in DPVS). */
#define PROTO_OPP 248
#define OPP_HEADER_BYTES 4
#define UDP_HEADER_BYTES 8
#define PROXY_SIGNATURE "\r\n\r\n\0\r\nQUIT\n"
#define PROXY_HEADER_BYTES 16

struct datagram {
  struct endpoints endpoints;
  uint32_t scope_id;
  unsigned char buffer[DATAGRAM_MAX];
  const unsigned char *data;
  size_t size;
  int has_uoa;
  struct client client;
};

static size_t read_uint16(const unsigned char *bytes) { return (size_t)bytes[0] << 8 | bytes[1]; }

static void skip(struct datagram *d, size_t bytes) { d->data += bytes, d->size -= bytes; }

/* Receives from a UDP socket or an IPv6 raw socket. Returns 0 if there is no datagram or its destination is unknown. */
static int receive_datagram(int fd, struct datagram *d) {
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct in6_pktinfo)) + CMSG_SPACE(OPTIONS_MAX)];
  struct sockaddr_in6 peer;
  struct iovec io = {d->buffer, sizeof d->buffer};
  struct msghdr message = {.msg_name = &peer, .msg_namelen = sizeof peer, .msg_iov = &io, .msg_iovlen = 1,
                           .msg_control = control, .msg_controllen = sizeof control};
  ssize_t size = recvmsg(fd, &message, 0);
  if (size < 0) return 0;
  struct in6_pktinfo info;
  int has_pktinfo = 0;
  for (struct cmsghdr *c = CMSG_FIRSTHDR(&message); c; c = CMSG_NXTHDR(&message, c)) {
    if (c->cmsg_level == IPPROTO_IPV6 && c->cmsg_type == IPV6_PKTINFO) memcpy(&info, CMSG_DATA(c), sizeof info), has_pktinfo = 1;
    if (c->cmsg_level == IPPROTO_IP && c->cmsg_type == IP_RECVOPTS &&
        find_client_option(CMSG_DATA(c), c->cmsg_len - CMSG_LEN(0), OPTION_UOA, &d->client) == 0)
      d->has_uoa = 1;
  }
  if (!has_pktinfo) return 0;
  d->endpoints = (struct endpoints){peer.sin6_addr, info.ipi6_addr, peer.sin6_port, 0};
  d->scope_id = peer.sin6_scope_id, d->data = d->buffer, d->size = (size_t)size;
  return 1;
}

/* Receives from an IPv4 raw socket, which includes the IP header. */
static int receive_ipv4_packet(int fd, struct datagram *d) {
  ssize_t size = recv(fd, d->buffer, sizeof d->buffer, 0);
  if (size < 20 || size < (d->buffer[0] & 15) * 4) return 0;
  d->endpoints = (struct endpoints){map_ipv4(d->buffer + 12), map_ipv4(d->buffer + 16), 0, 0};
  d->data = d->buffer, d->size = (size_t)size;
  skip(d, (d->buffer[0] & 15u) * 4);
  return 1;
}

/* Reads the UOA and UDP headers of a packet of protocol 248. Returns 0 if they are malformed. */
static int unwrap_opp(struct datagram *d) {
  if (d->size < OPP_HEADER_BYTES || d->data[1] != IPPROTO_UDP) return 0;
  size_t length = read_uint16(d->data + 2);
  if (length < OPP_HEADER_BYTES || d->size < length + UDP_HEADER_BYTES) return 0;
  d->has_uoa = find_client_option(d->data + OPP_HEADER_BYTES, length - OPP_HEADER_BYTES, OPTION_UOA, &d->client) == 0;
  memcpy(&d->endpoints.peer_port, d->data + length, sizeof(in_port_t));
  memcpy(&d->endpoints.local_port, d->data + length + 2, sizeof(in_port_t));
  skip(d, length + UDP_HEADER_BYTES);
  return 1;
}

static void respond(int fd, const char *name, struct datagram *d, int reads_uoa) {
  char text[DATAGRAM_MAX], from[ENDPOINT_MAX], destination[ENDPOINT_MAX], uoa_client[ENDPOINT_MAX] = "none";
  char number[32] = "", uoa[ENDPOINT_MAX + 16] = "";
  const struct endpoints *e = &d->endpoints;
  if (reads_uoa) {
    /* Only the first datagrams of a client have the option. */
    if (d->has_uoa) cache_client(e, &d->client);
    if (find_client(e, &d->client) == 0) format_endpoint(&d->client.address, d->client.port, uoa_client);
    snprintf(uoa, sizeof uoa, ",\"uoa\":\"%s\"", uoa_client);
  }
  if (d->size >= PROXY_HEADER_BYTES && memcmp(d->data, PROXY_SIGNATURE, sizeof PROXY_SIGNATURE - 1) == 0 &&
      d->size >= PROXY_HEADER_BYTES + read_uint16(d->data + 14))
    skip(d, PROXY_HEADER_BYTES + read_uint16(d->data + 14));
  long long sequence;
  if (parse_leading_number((const char *)d->data, d->size, LLONG_MAX, &sequence) > 0) snprintf(number, sizeof number, ",\"n\":%lld", sequence);
  int n = snprintf(text, sizeof text, "{\"server\":\"%s\",\"client\":\"%s\",\"asked\":\"%s\"%s%s}\n", name,
                   format_endpoint(&e->peer, e->peer_port, from), format_endpoint(&e->local, e->local_port, destination), uoa, number);
  if (n < 0 || (size_t)n >= sizeof text) return; /* main limits the length of a name */
  while ((size_t)n < d->size) text[n++] = ' ';
  /* Without an interface, routing chooses the return path. The request may have arrived through a tunnel. */
  struct in6_pktinfo info = {.ipi6_addr = e->local};
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof info)] = {0};
  struct sockaddr_in6 peer = {.sin6_family = AF_INET6, .sin6_addr = e->peer, .sin6_port = e->peer_port, .sin6_scope_id = d->scope_id};
  struct iovec io = {text, (size_t)n};
  struct msghdr message = {.msg_name = &peer, .msg_namelen = sizeof peer, .msg_iov = &io, .msg_iovlen = 1,
                           .msg_control = control, .msg_controllen = sizeof control};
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
  struct pollfd *polls = calloc((size_t)n + 2, sizeof *polls);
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
  /* The raw sockets follow the UDP sockets. poll(2) ignores a negative descriptor. */
  int opp4 = reads_uoa ? socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, PROTO_OPP) : -1;
  int opp6 = reads_uoa ? socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, PROTO_OPP) : -1;
  if (reads_uoa && (opp4 < 0 || opp6 < 0 || setsockopt(opp6, IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on) < 0)) {
    perror("udp-server: raw socket");
    return 1;
  }
  polls[n] = (struct pollfd){opp4, POLLIN, 0};
  polls[n + 1] = (struct pollfd){opp6, POLLIN, 0};
  for (;;) {
    if (poll(polls, (nfds_t)n + 2, -1) < 0) continue;
    for (int i = 0; i < n + 2; i++) {
      if (!polls[i].revents) continue;
      if (one_way) {
        receive(polls[i].fd, packet_fd);
        continue;
      }
      struct datagram d = {0};
      if (!(i == n ? receive_ipv4_packet(opp4, &d) : receive_datagram(polls[i].fd, &d))) continue;
      if (i < n) d.endpoints.local_port = ports[i];
      else if (!unwrap_opp(&d)) continue;
      for (int port = 0; port < n; port++)
        if (ports[port] == d.endpoints.local_port) respond(polls[port].fd, name, &d, reads_uoa);
    }
  }
}
