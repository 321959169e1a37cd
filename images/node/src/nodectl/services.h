/* Parsers for the node's service list (/lab/services) and for `svc` requests to PID 1. */
#ifndef SERVICES_H
#define SERVICES_H

#include <stddef.h>

#define SERVICE_NAME_MAX 64

/*
 * A service definition. `after` names earlier services to wait for if they are also starting, `ready` lists readiness
 * conditions (ready.h), and `argv` is executed without a shell. Arrays are NULL-terminated. All strings share the
 * allocation at `name`.
 */
struct service_line {
  char *name, **after, **ready, **argv;
};

/*
 * Parses one service per line. The tab-separated fields are name, dependencies, conditions, program and arguments.
 * Dependencies and conditions are space-separated and may be empty. Returns the count, and the caller must free *out.
 * For an invalid line, returns -1 and writes the line number and error to `reason`.
 */
int parse_services(const char *text, size_t len, struct service_line **out, char *reason, size_t reason_size);
void free_services(struct service_line *lines, int n);

enum action { STATUS, START, STOP };

/* An `svc` request. The service name is optional only for `status`. */
struct service_request {
  enum action action;
  char name[SERVICE_NAME_MAX + 1]; /* empty: all */
};

/* Parses a request, COMMAND [NAME] and a newline; returns -1 if it is invalid. */
int parse_service_request(const char *text, size_t len, struct service_request *out);

int svc_main(int argc, char **argv);

#endif
