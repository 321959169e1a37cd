/* Shared declarations for netctl. See netctl.c for the commands. Each returns its exit code, and lists end with NULL. */
#ifndef NETCTL_H
#define NETCTL_H

#include <stddef.h>
#include <sys/socket.h>

struct ip_address {
  struct sockaddr_storage socket;
  socklen_t socket_len;
  unsigned char bytes[16];
  size_t len;
};

/* These exit if the argument is invalid. */
struct ip_address require_address(const char *text);
int require_device(const char *name);

int flush_caches(char **neighbours);
int change_addresses(int adds, const char *device, char **addresses);
int resolve_address(const char *device, const char *address);
int query_daemon(const char *name, char **commands);

#endif
