/* The DNS query that identifies which name server responded: TXT server.lab. */
#ifndef DNS_H
#define DNS_H

#include <stddef.h>

#define DNS_QUERY_MAX 64

/* Writes a query (RFC 1035 section 4.1); over TCP its length comes first (section 4.2.2). Returns its length. */
size_t dns_query(char out[DNS_QUERY_MAX], unsigned short id, int tcp);

/*
 * Writes a query for TXT large.lab, padded to `size` bytes (RFC 7830), which must be at least DNS_QUERY_MAX. Over TCP,
 * that includes its length.
 */
void dns_large_query(char *out, size_t size, int tcp);

/*
 * Parses a DNS response and extracts its ID and TXT data. Returns 1 if valid, 0 if incomplete, -1 if invalid. The TXT
 * data is optional, because a custom name server does not know the name.
 */
int dns_answer(const char *data, size_t len, int tcp, unsigned short *id, const char **text, size_t *text_len);

#endif
