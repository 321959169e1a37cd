/*
 * Recovers the original client address behind Full-NAT without a kernel module. DPVS puts the address in a TCP option
 * (TOA) on the handshake ACK and the first data segment. A packet socket sees each packet before TCP does, so the option
 * is available when the connection is accepted or its first request is read.
 */
#ifndef TOA_H
#define TOA_H

/* Opens a packet socket for TCP segments with options that this node receives, except SYNs: they carry no TOA. */
int open_tap(void);

/* Drains the packet socket, and caches the client addresses (clients.h) of segments to the ports marked in `served`. */
void read_tap(int tap, const unsigned char served[65536]);

#endif
