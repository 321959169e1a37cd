/* Addresses and caches, through rtnetlink(7). */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "../common/buf.h"
#include "../common/die.h"
#include "netctl.h"

/* How long the kernel may take to activate the next IPv6 address. It never does on a link that is down. */
#define ACTIVATION_TIMEOUT_MS 1000

static char reply[32768] __attribute__((aligned(NLMSG_ALIGNTO)));

static int open_netlink(unsigned groups) {
  int fd = socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE);
  struct sockaddr_nl address = {.nl_family = AF_NETLINK, .nl_groups = groups};
  if (fd < 0 || (groups && bind(fd, (void *)&address, sizeof address) < 0)) die("netlink: %s", strerror(errno));
  return fd;
}

/* The kernel handles a request during the call, and replies only if it has failed. Returns that error, or 0. */
static int send_request(int fd, const struct nlmsghdr *request) {
  if (send(fd, request, request->nlmsg_len, 0) < 0) return errno;
  return recv(fd, reply, sizeof reply, MSG_DONTWAIT) > 0 ? -((struct nlmsgerr *)NLMSG_DATA(reply))->error : 0;
}

typedef int entry_filter(const struct nlmsghdr *entry, char **addresses);

/* Dumps a table, and deletes the entries that match. */
static void delete_entries(int fd, uint16_t get, uint16_t delete, unsigned char family, entry_filter *matches, char **addresses) {
  struct { struct nlmsghdr n; struct rtmsg r; } dump = {{sizeof dump, get, NLM_F_REQUEST | NLM_F_DUMP, 0, 0}, {.rtm_family = family}};
  struct buf to_delete = {0};
  if (send(fd, &dump, sizeof dump, 0) < 0) die("netlink: %s", strerror(errno));
  for (ssize_t len, is_done = 0; !is_done;) {
    if ((len = recv(fd, reply, sizeof reply, 0)) <= 0) die("netlink: %s", strerror(errno));
    for (struct nlmsghdr *n = (void *)reply; NLMSG_OK(n, len) && !(is_done = n->nlmsg_type == NLMSG_DONE); n = NLMSG_NEXT(n, len)) {
      if (n->nlmsg_type == NLMSG_ERROR) die("cannot read a cache: %s", strerror(-((struct nlmsgerr *)NLMSG_DATA(n))->error));
      if (matches(n, addresses)) buf_add(&to_delete, n, NLMSG_ALIGN(n->nlmsg_len));
    }
  }
  ssize_t len = (ssize_t)to_delete.len;
  for (struct nlmsghdr *n = (void *)to_delete.data; NLMSG_OK(n, len); n = NLMSG_NEXT(n, len)) {
    n->nlmsg_type = delete, n->nlmsg_flags = NLM_F_REQUEST;
    int error = send_request(fd, n);
    /* An entry may have expired since. */
    if (error && error != ENOENT && error != ESRCH && error != ENODEV) die("cannot flush a cache: %s", strerror(error));
  }
  buf_free(&to_delete);
}

static int is_selected_neighbour(const struct nlmsghdr *n, char **words) {
  const struct ndmsg *entry = NLMSG_DATA(n);
  const struct rtattr *destination = (const void *)(entry + 1); /* neigh_fill_info puts NDA_DST first */
  int selects_others = strcmp(words[0], "all") == 0;
  if (entry->ndm_state & (NUD_PERMANENT | NUD_NOARP)) return 0;
  for (char **address = words + selects_others; *address; address++) {
    struct ip_address a = require_address(*address);
    if (a.socket.ss_family == entry->ndm_family && memcmp(RTA_DATA(destination), a.bytes, a.len) == 0) return !selects_others;
  }
  return selects_others;
}

static int is_cached_route(const struct nlmsghdr *n, char **unused) {
  (void)unused;
  return (((const struct rtmsg *)NLMSG_DATA(n))->rtm_flags & RTM_F_CLONED) != 0;
}

int flush_caches(char **neighbours) {
  int fd = open_netlink(0), trigger = open("/proc/sys/net/ipv4/route/flush", O_WRONLY);
  if (neighbours[0]) delete_entries(fd, RTM_GETNEIGH, RTM_DELNEIGH, AF_UNSPEC, is_selected_neighbour, neighbours);
  delete_entries(fd, RTM_GETROUTE, RTM_DELROUTE, AF_INET6, is_cached_route, NULL);
  if (trigger < 0 || write(trigger, "-1", 2) != 2) die("cannot flush the route cache: %s", strerror(errno));
  return 0;
}

/* Even without duplicate address detection, an address responds to neighbour discovery only once it has been announced. */
static void wait_for_ipv6_addresses(int notifications, int count) {
  while (count-- > 0 && poll(&(struct pollfd){notifications, POLLIN, 0}, 1, ACTIVATION_TIMEOUT_MS) > 0 && recv(notifications, reply, sizeof reply, 0) > 0) {}
}

int change_addresses(int adds, const char *device, char **addresses) {
  if (!adds && !if_nametoindex(device)) return 0;
  int index = require_device(device), fd = open_netlink(0), notifications = open_netlink(RTMGRP_IPV6_IFADDR), ipv6_count = 0;
  for (; *addresses; addresses++) {
    struct ip_address a = require_address(*addresses);
    int is_ipv6 = a.socket.ss_family == AF_INET6;
    struct { struct nlmsghdr n; struct ifaddrmsg a; struct rtattr r; unsigned char bytes[16]; } request = {
        {(uint32_t)(sizeof request - sizeof request.bytes + a.len), adds ? RTM_NEWADDR : RTM_DELADDR, adds ? NLM_F_REQUEST | NLM_F_CREATE | NLM_F_EXCL : NLM_F_REQUEST, 0, 0},
        {(uint8_t)a.socket.ss_family, (uint8_t)(8 * a.len), is_ipv6 ? IFA_F_NODAD : 0, RT_SCOPE_UNIVERSE, (uint32_t)index},
        {(unsigned short)RTA_LENGTH(a.len), IFA_LOCAL},
        {0}};
    memcpy(request.bytes, a.bytes, a.len);
    int error = send_request(fd, &request.n);
    if (error && adds) die("cannot add %s to %s: %s", *addresses, device, strerror(error));
    if (error && error != EADDRNOTAVAIL && error != ENXIO && error != ENODEV) die("cannot remove %s from %s: %s", *addresses, device, strerror(error));
    ipv6_count += is_ipv6;
  }
  if (adds) wait_for_ipv6_addresses(notifications, ipv6_count);
  return 0;
}
