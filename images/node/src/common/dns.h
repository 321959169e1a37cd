/* DNS queries: for an address, or for TXT server.lab, which identifies the name server that responded. */
#ifndef DNS_H
#define DNS_H

#include <stddef.h>

#include "response.h"

#define DNS_QUERY_MAX 288

/*
 * Writes a query (RFC 1035 section 4.1) for the A record of `name`, or for TXT server.lab if that is empty. Over TCP its
 * length comes first (section 4.2.2). Returns its length.
 */
size_t dns_query(char out[DNS_QUERY_MAX], const char *name, unsigned short id, int tcp);

/*
 * Writes a query for the A record of `name`, or for TXT large.lab if that is empty. It is padded to `size` bytes (RFC 7830),
 * which must be at least DNS_QUERY_MAX. Over TCP, that includes its length.
 */
void dns_large_query(char *out, const char *name, size_t size, int tcp);

/*
 * Summarizes a DNS response and extracts its ID. Returns 0 if it is incomplete, -1 if it is invalid, and otherwise the nearest
 * HTTP status: 200 with records, 204 without, 403 for REFUSED, 404 for NXDOMAIN, 500 for other errors. The digest covers the
 * A and CNAME records of the answer, but not their order or TTL. `text` is looked for in the addresses.
 */
int dns_answer(const char *data, size_t len, int tcp, const char *text, unsigned short *id, struct response_summary *out);

#endif
