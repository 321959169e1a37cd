#include "request-options.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

int set_request_option(struct request_options *o, int option, const char *value) {
  if (option == 'X') o->method = value;
  else if (option == 'A') buf_print(&o->headers, "%s\r\n", value);
  else if (option == 'y') o->sends_proxy_header = 1;
  else if (option == 'C') o->has_certificate = 1;
  else return 0;
  return 1;
}

void add_request_head(struct buf *out, const struct request_options *o, const char *path, const char *host, long long body_len) {
  const char *method = o->method ? o->method : body_len >= 0 ? "POST" : "GET";
  buf_print(out, "%s %s HTTP/1.1\r\nHost: %s\r\n", method, path, host);
  if (o->headers.len > 0) buf_add(out, o->headers.data, o->headers.len);
  else buf_print(out, "User-Agent: lvslab\r\nAccept: */*\r\n");
  /* Servers may require a length for POST, PUT and PATCH (RFC 9110 section 8.6). */
  if (body_len >= 0 || *method == 'P') buf_print(out, "Content-Length: %lld\r\n", body_len < 0 ? 0 : body_len);
}

void send_proxy_header(int fd, const struct request_options *o) {
  union {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
  } ends[2] = {0};
  char addresses[2][INET6_ADDRSTRLEN], header[128];
  if (!o->sends_proxy_header || getsockname(fd, &ends[0].any, &(socklen_t){sizeof *ends}) < 0 || getpeername(fd, &ends[1].any, &(socklen_t){sizeof *ends}) < 0) return;
  int family = ends[0].any.sa_family;
  for (int i = 0; i < 2; i++) inet_ntop(family, family == AF_INET ? (void *)&ends[i].v4.sin_addr : &ends[i].v6.sin6_addr, addresses[i], sizeof *addresses);
  /* The port has the same offset in both families. */
  snprintf(header, sizeof header, "PROXY TCP%d %s %s %u %u\r\n", family == AF_INET ? 4 : 6, addresses[0], addresses[1], ntohs(ends[0].v4.sin_port), ntohs(ends[1].v4.sin_port));
  /* Otherwise the request would wait for the header's acknowledgement. */
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  send(fd, header, strlen(header), MSG_NOSIGNAL);
}
