/*
 * The options that `request` and `probe` share:
 *
 *   -X METHOD  the HTTP method
 *   -A HEADER  a header line; repeat for several. They replace the default User-Agent and Accept
 *   -y         begin each TCP connection with a PROXY protocol header, version 1
 *   -C         present the lab's certificate to a TLS server that asks for one
 */
#ifndef REQUEST_OPTIONS_H
#define REQUEST_OPTIONS_H

#include "buf.h"

/* For getopt(3). */
#define REQUEST_OPTIONS "X:A:yC"

struct request_options {
  const char *method; /* NULL for the default */
  struct buf headers;
  int sends_proxy_header, has_certificate;
};

/* Stores a result of getopt(3). Returns 0 if it is not one of these options. */
int set_request_option(struct request_options *o, int option, const char *value);

/* Appends the request line and the headers, without the empty line. `body_len` is -1 for a request without a body. */
void add_request_head(struct buf *out, const struct request_options *o, const char *path, const char *host, long long body_len);

/* Sends the PROXY header on a socket that has just connected, if the options ask for one. An error shows in the next call. */
void send_proxy_header(int fd, const struct request_options *o);

#endif
