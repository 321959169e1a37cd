/* Fixed-size cache of client addresses from TOA and UOA (option.h), keyed by connection. The newest entry wins. */
#ifndef CLIENTS_H
#define CLIENTS_H

#include "option.h"

/* Both ends of a connection, ports in network byte order; there is no padding. */
struct endpoints {
  struct in6_addr peer, local;
  in_port_t peer_port, local_port;
};

void cache_client(const struct endpoints *endpoints, const struct client *client);
/* Finds the client of a connection; returns 0, or -1 if none is known. */
int find_client(const struct endpoints *endpoints, struct client *out);
/* Removes the entry of a closed connection, because a later one may reuse its endpoints. */
void forget_client(const struct endpoints *endpoints);

#endif
