/* Readiness conditions: a socket is listening on a port, or a file exists and is not empty. */
#ifndef READY_H
#define READY_H

/* Returns whether a string is a condition: tcp:PORT, udp:PORT or an absolute path. */
int is_condition(const char *text);

/* Returns whether a condition holds now. */
int is_condition_met(const char *condition);

#endif
