/*
 * Usage: fnat-client tcp|udp SERVER PORT [CLIENT CLIENT_PORT]
 *
 * Sends a request with a client address in TOA or UOA, as a Full-NAT director does, and prints the response. The kernel
 * cannot write TOA, so it goes in a separate raw segment, which the server reads before TCP processes it.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../../images/node/src/common/address.h"

static void require(int ok, const char *message) {
  if (ok) return;
  perror(message);
  exit(1);
}

/* Writes an option of this kind; returns its length. */
static size_t build_option(unsigned char kind, const char *client, const char *port, unsigned char out[20]) {
  in_port_t number = htons((in_port_t)atoi(port));
  int v4 = inet_pton(AF_INET, client, out + 4) == 1;
  require(v4 || inet_pton(AF_INET6, client, out + 4) == 1, client);
  out[0] = kind;
  out[1] = v4 ? 8 : 20;
  memcpy(out + 2, &number, sizeof number);
  return out[1];
}

static void send_toa(int fd, const struct sockaddr_storage *to, socklen_t len, in_port_t to_port, const unsigned char *toa, size_t size) {
  unsigned char segment[sizeof(struct tcphdr) + 20];
  struct sockaddr_storage local, bare = *to;
  socklen_t local_len = sizeof local;
  require(getsockname(fd, (struct sockaddr *)&local, &local_len) == 0, "getsockname");
  /* The port has the same offset in both families. */
  struct tcphdr head = {.source = ((struct sockaddr_in *)&local)->sin_port, .dest = to_port, .ack = 1};
  head.doff = (unsigned char)((sizeof head + size) / 4) & 15;
  memcpy(segment, &head, sizeof head);
  memcpy(segment + sizeof head, toa, size);
  ((struct sockaddr_in *)&bare)->sin_port = 0;
  int raw = socket(to->ss_family, SOCK_RAW, IPPROTO_TCP);
  require(raw >= 0 && sendto(raw, segment, sizeof head + size, 0, (struct sockaddr *)&bare, len) > 0, "raw socket");
  close(raw);
}

int main(int argc, char **argv) {
  struct sockaddr_storage to, local = {0};
  socklen_t len;
  unsigned char client_option[20];
  char data[2048];
  int has_client = argc == 6, udp = argc > 1 && strcmp(argv[1], "udp") == 0;
  require((argc == 4 || has_client) && parse_address(argv[2], (unsigned short)atoi(argv[3]), &to, &len) == 0, "usage");
  int fd = socket(to.ss_family, udp ? SOCK_DGRAM : SOCK_STREAM, 0);
  size_t size = has_client ? build_option(udp ? 31 : 254, argv[4], argv[5], client_option) : 0;
  if (udp) {
    require(!has_client || setsockopt(fd, IPPROTO_IP, IP_OPTIONS, client_option, (socklen_t)size) == 0, "IP_OPTIONS");
  } else {
    local.ss_family = to.ss_family;
    require(bind(fd, (struct sockaddr *)&local, len) == 0, "bind");
    if (has_client) send_toa(fd, &to, len, htons((in_port_t)atoi(argv[3])), client_option, size);
  }
  require(connect(fd, (struct sockaddr *)&to, len) == 0, "connect");
  const char *request = udp ? "7" : "GET / HTTP/1.1\r\nConnection: close\r\n\r\n";
  require(send(fd, request, strlen(request), 0) > 0, "send");
  size_t received = 0;
  for (ssize_t n; received < sizeof data && (n = recv(fd, data + received, sizeof data - received, 0)) > 0;) {
    received += (size_t)n;
    if (udp) break;
  }
  const char *body = udp ? data : memmem(data, received, "\r\n\r\n", 4);
  require(body != NULL, "no response");
  if (!udp) body += 4;
  fwrite(body, 1, received - (size_t)(body - data), stdout);
  return 0;
}
