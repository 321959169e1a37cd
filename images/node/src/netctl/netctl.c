/*
 * The network commands that a test runs most often. In a guest kernel, starting ip takes four times as long as starting this
 * static program, and vtysh forty times.
 *
 *   netctl flush [ADDRESS...]          forgets the path MTUs and redirects, and these neighbours
 *   netctl flush all [ADDRESS...]      the same, but forgets all neighbours except these
 *   netctl add|del DEVICE ADDRESS...   adds or removes host addresses. Removing a missing one is no error
 *   netctl resolve DEVICE ADDRESS      asks every node on the link for an address, by ARP or NDP. Prints nothing
 *   netctl vty DAEMON COMMAND...       sends commands to a daemon of FRR, as vtysh does
 */
#define _GNU_SOURCE
#include "netctl.h"

#include <net/if.h>
#include <string.h>

#include "../common/address.h"
#include "../common/die.h"

struct ip_address require_address(const char *text) {
  struct ip_address a = {0};
  if (parse_address(text, 0, &a.socket, &a.socket_len) < 0) die("expected an IPv4 or IPv6 address, not \"%s\"", text);
  if (a.socket.ss_family == AF_INET) memcpy(a.bytes, &((struct sockaddr_in *)&a.socket)->sin_addr, a.len = 4);
  else memcpy(a.bytes, &((struct sockaddr_in6 *)&a.socket)->sin6_addr, a.len = 16);
  return a;
}

int require_device(const char *name) {
  int index = (int)if_nametoindex(name);
  if (index == 0) die("there is no interface %s", name);
  return index;
}

int main(int argc, char **argv) {
  const char *command = argc > 1 ? argv[1] : "";
  int adds = strcmp(command, "add") == 0;
  if (strcmp(command, "flush") == 0) return flush_caches(argv + 2);
  if (argc > 3 && (adds || strcmp(command, "del") == 0)) return change_addresses(adds, argv[2], argv + 3);
  if (argc == 4 && strcmp(command, "resolve") == 0) return resolve_address(argv[2], argv[3]);
  if (argc > 3 && strcmp(command, "vty") == 0) return query_daemon(argv[2], argv + 3);
  die("usage: netctl flush|add|del|resolve|vty ARGUMENT...");
}
