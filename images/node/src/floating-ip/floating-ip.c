/*
 * The API of a cloud segment, and its client.
 *
 *   floating-ip assign ADDRESS   asks for the address to be moved to this node, and returns before it has moved
 *   floating-ip show ADDRESS     prints the node that has the address
 *   floating-ip serve HANDLER    in the fabric: answers each request by running HANDLER assign|show ADDRESS MAC
 *
 * Messages are Ethernet frames, so they need no address or route, and a node whose link has failed cannot reach the API.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../common/die.h"

enum { ATTEMPTS = 3, REPLY_TIMEOUT_MS = 1000 };
/* Must match lib/cloud.sh. */
#define API_MAC {0x02, 0xfc, 0, 0, 0, 1}

struct message {
  int32_t id;
  uint8_t assigns, is_ipv6, has_failed, unused;
  struct in6_addr address;
  char reply[200];
};

/* Returns whether the next frame is a message to this machine. */
static int receive(int fd, struct message *message, struct sockaddr_ll *from) {
  ssize_t len = recvfrom(fd, message, sizeof *message, 0, (void *)from, &(socklen_t){sizeof *from});
  message->reply[sizeof message->reply - 1] = '\0';
  return len == sizeof *message && from->sll_pkttype == PACKET_HOST;
}

/* A handler that prints nothing leaves the request unanswered. */
static void answer(int fd, const char *handler) {
  struct message message;
  struct sockaddr_ll from;
  char address[INET6_ADDRSTRLEN], mac[3 * ETH_ALEN];
  int output[2], status = 1;
  if (!receive(fd, &message, &from) || pipe(output) < 0) return;
  const unsigned char *m = from.sll_addr;
  snprintf(mac, sizeof mac, "%02x:%02x:%02x:%02x:%02x:%02x", m[0], m[1], m[2], m[3], m[4], m[5]);
  inet_ntop(message.is_ipv6 ? AF_INET6 : AF_INET, &message.address, address, sizeof address);
  if (fork() == 0) {
    dup2(output[1], STDOUT_FILENO);
    close(output[0]);
    close(output[1]);
    execl(handler, handler, message.assigns ? "assign" : "show", address, mac, (char *)NULL);
    _exit(1);
  }
  close(output[1]);
  wait(&status);
  message.has_failed = status != 0;
  memset(message.reply, 0, sizeof message.reply);
  if (read(output[0], message.reply, sizeof message.reply - 1) > 0) sendto(fd, &message, sizeof message, 0, (void *)&from, sizeof from);
  close(output[0]);
}

static int request(int fd, int assigns, const char *address) {
  struct message reply, message = {.id = getpid(), .assigns = (uint8_t)assigns, .is_ipv6 = strchr(address, ':') != NULL};
  struct sockaddr_ll from, api = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_802_EX1), .sll_halen = ETH_ALEN, .sll_addr = API_MAC};
  if (inet_pton(message.is_ipv6 ? AF_INET6 : AF_INET, address, &message.address) != 1)
    die("expected an IPv4 or IPv6 address without a prefix, not \"%s\"", address);
  for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
    struct if_nameindex *links = if_nameindex();
    if (!links) die("cannot list the interfaces: %s", strerror(errno));
    for (struct if_nameindex *link = links; link->if_index; link++) {
      api.sll_ifindex = (int)link->if_index;
      sendto(fd, &message, sizeof message, 0, (void *)&api, sizeof api);
    }
    if_freenameindex(links);
    while (poll(&(struct pollfd){fd, POLLIN, 0}, 1, REPLY_TIMEOUT_MS) > 0) {
      if (!receive(fd, &reply, &from) || reply.id != message.id || !reply.reply[0]) continue;
      fputs(reply.reply, reply.has_failed ? stderr : stdout);
      return reply.has_failed;
    }
  }
  fprintf(stderr, "floating-ip: no reply; this node needs a working link to the segment of %s, and that segment needs the key `cloud`\n", address);
  return 1;
}

int main(int argc, char **argv) {
  const char *command = argc == 3 ? argv[1] : "";
  int assigns = strcmp(command, "assign") == 0, serves = strcmp(command, "serve") == 0;
  if (!assigns && !serves && strcmp(command, "show") != 0) die("usage: floating-ip assign|show ADDRESS");
  int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, htons(ETH_P_802_EX1));
  if (fd < 0) die("cannot open a packet socket: %s; run this command as root", strerror(errno));
  if (!serves) return request(fd, assigns, argv[2]);
  for (;;) answer(fd, argv[2]);
}
