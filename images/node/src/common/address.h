/* Parsing and formatting of IPv4 and IPv6 addresses. */
#ifndef ADDRESS_H
#define ADDRESS_H

#include <netinet/in.h>
#include <sys/socket.h>

/* Builds a socket address from an IPv4 or IPv6 string and a port. Returns 0, or -1 if the string is invalid. */
int parse_address(const char *text, unsigned short port, struct sockaddr_storage *out, socklen_t *len);

/* Buffer size for a formatted address and port. */
#define ENDPOINT_MAX 64

/* Formats 1.2.3.4:80 or [::1]:80; an IPv4 address is mapped into an IPv6 one, the port in network byte order. */
const char *format_endpoint(const struct in6_addr *a, in_port_t port, char out[ENDPOINT_MAX]);

#endif
