/*
 * Parses the original client address and port that DPVS Full-NAT passes to a real server, in a TCP option (TOA) or in
 * an IPv4 option of a UDP packet (UOA).
 */
#ifndef OPTION_H
#define OPTION_H

#include <netinet/in.h>
#include <stddef.h>

#define OPTION_TOA 254
#define OPTION_UOA 31

struct client {
  struct in6_addr address; /* IPv4 ones are mapped into IPv6 */
  in_port_t port;          /* in network byte order */
};

/* Extracts the client from a header's options. Returns 0, or -1 if the option is absent. */
int find_client_option(const unsigned char *options, size_t len, unsigned char kind, struct client *out);

/* Converts an IPv4 address in network byte order to an IPv4-mapped IPv6 address. */
struct in6_addr map_ipv4(const void *v4);

#endif
