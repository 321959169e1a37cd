/* Parsers for handover jobs and node messages. All input is untrusted. */
#ifndef JOB_H
#define JOB_H

#include <net/if.h>
#include <stddef.h>

#include "handover.h"

/* Maximum length of a line that is accepted from the other side. */
#define MAX_LINE_LEN 256
#define NODE_NAME_MAX 63
#define MAX_NODES 4000
#define MAX_PORTS 100000
/* Maximum bytes of one node's files, and of the batch. */
#define MAX_FILES_BYTES 0x40000000
#define MAX_TIMEOUT_MS 86400000

/* TIMEOUT_MS MAX_BOOTING NODES PORTS BATCH_LENGTH */
struct job_head {
  long long timeout_ms, max_booting, n_nodes, n_ports, batch_len;
};

/* NAME TOKEN FILES_LENGTH */
struct job_node {
  char name[NODE_NAME_MAX + 1], token[TOKEN_LEN + 1];
  long long files_len;
};

/* Each parses one line, with an optional newline. Returns 0, or -1 if the line is invalid. */
int parse_job_head(const char *line, struct job_head *out);
int parse_job_node(const char *line, struct job_node *out);
int parse_job_port(const char *line, char out[IFNAMSIZ]);

/* Parses the newline-terminated length that precedes a node's files. Returns -1 if it is invalid. */
long long parse_files_length(const char *line, size_t len);

/* A line that may arrive in pieces. */
struct line {
  char text[MAX_LINE_LEN];
  size_t len;
};
/*
 * Removes the first line from the buffer and copies it without its newline. Anything but printable ASCII becomes '?',
 * because the line goes to a terminal. Returns 1, 0 if the line is incomplete, or -1 if it is too long.
 */
int pop_line(struct line *from, char to[MAX_LINE_LEN]);

#endif
