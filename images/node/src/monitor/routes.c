/*
 * Reads the main routing table (rtnetlink(7)). Prints a line for each usable gateway of a host route:
 *   10.0.0.100 192.168.0.2
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <linux/rtnetlink.h>
#include <sys/socket.h>

#include "../common/die.h"
#include "monitor.h"

static struct rtattr *find_attribute(struct rtattr *a, size_t size, int type) {
  for (long len = (long)size; RTA_OK(a, len); a = RTA_NEXT(a, len))
    if (a->rta_type == type) return a;
  return NULL;
}

static void print_hop(struct buf *to, int family, struct rtattr *destination, struct rtattr *attributes, size_t len) {
  char address[INET6_ADDRSTRLEN], hop[INET6_ADDRSTRLEN];
  struct rtattr *gateway = find_attribute(attributes, len, RTA_GATEWAY);
  if (gateway && inet_ntop(family, RTA_DATA(destination), address, sizeof address) && inet_ntop(family, RTA_DATA(gateway), hop, sizeof hop))
    buf_print(to, "%s %s\n", address, hop);
}

static void print_route(struct buf *to, struct rtmsg *route, size_t len) {
  int family = route->rtm_family;
  struct rtattr *destination = find_attribute(RTM_RTA(route), len, RTA_DST), *hops = find_attribute(RTM_RTA(route), len, RTA_MULTIPATH);
  if (!destination || route->rtm_table != RT_TABLE_MAIN || route->rtm_dst_len != (family == AF_INET ? 32 : 128)) return;
  if (!(route->rtm_flags & RTNH_F_DEAD)) print_hop(to, family, destination, RTM_RTA(route), len);
  if (!hops) return;
  for (struct rtnexthop *hop = RTA_DATA(hops); (char *)hop < (char *)hops + hops->rta_len; hop = RTNH_NEXT(hop))
    if (!(hop->rtnh_flags & RTNH_F_DEAD)) print_hop(to, family, destination, (struct rtattr *)(hop + 1), hop->rtnh_len - sizeof *hop);
}

int read_routes(struct snapshot *to) {
  static int fd = -1;
  static char response[65536] __attribute__((aligned(NLMSG_ALIGNTO)));
  if (fd < 0) fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
  struct { struct nlmsghdr n; struct rtmsg r; } request = {{sizeof request, RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, 0, 0}, {0}};
  if (send(fd, &request, sizeof request, 0) < 0) return -1;
  for (ssize_t len; (len = recv(fd, response, sizeof response, 0)) > 0;)
    for (struct nlmsghdr *n = (void *)response; NLMSG_OK(n, len); n = NLMSG_NEXT(n, len)) {
      if (n->nlmsg_type == NLMSG_ERROR) return -1;
      if (n->nlmsg_type == NLMSG_DONE) {
        buf_add(&to->config, to->all.data, to->all.len);
        return 0;
      }
      print_route(&to->all, NLMSG_DATA(n), RTM_PAYLOAD(n));
    }
  return -1;
}

/* The kernel marks the next hops on a link as dead, and changes the members of a group, without a message about the route. */
int watch_routes(void) {
  unsigned groups = RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV4_ROUTE | RTMGRP_IPV6_ROUTE | 1u << (RTNLGRP_NEXTHOP - 1);
  int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
  if (bind(fd, (struct sockaddr *)&(struct sockaddr_nl){.nl_family = AF_NETLINK, .nl_groups = groups}, sizeof(struct sockaddr_nl)) < 0) die("cannot watch the routes");
  return fd;
}
