/* nodectl offload INTERFACE... */
#define _GNU_SOURCE
#include "nodectl.h"

#include <errno.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

/*
 * Turns off the offloads of a veth, which leaves checksums and segmentation to the next hop. A guest kernel and a
 * packet socket are next hops that do neither, so every frame must be complete when it leaves.
 */
int offload_main(int argc, char **argv) {
  static const unsigned commands[] = {ETHTOOL_STSO, ETHTOOL_SGSO, ETHTOOL_SGRO, ETHTOOL_STXCSUM, ETHTOOL_SRXCSUM};
  int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), status = 0;
  if (fd < 0) die("offload: %s", strerror(errno));
  for (int i = 0; i < argc; i++)
    for (size_t c = 0; c < sizeof commands / sizeof *commands; c++) {
      struct ethtool_value off = {.cmd = commands[c], .data = 0};
      struct ifreq request = {0};
      /* Truncated, it could be another interface's name. */
      if (strlen(argv[i]) >= IFNAMSIZ) die("%s: interface name too long", argv[i]);
      strcpy(request.ifr_name, argv[i]);
      request.ifr_data = (char *)&off;
      if (ioctl(fd, SIOCETHTOOL, &request) < 0 && errno != EOPNOTSUPP) {
        fprintf(stderr, "nodectl: offloads of %s: %s\n", argv[i], strerror(errno));
        status = 1;
        break;
      }
    }
  return status;
}
