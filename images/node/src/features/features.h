/*
 * Detects that a program asks for something that User-Mode Linux lacks. Such a request fails, which a script may ignore, so
 * the lab could pass although it would fail on another kernel.
 */
#ifndef GUEST_FEATURES_H
#define GUEST_FEATURES_H

#include <stdint.h>

/* This program writes the names of the modules that it cannot load to the FIFO. */
#define GUEST_MODPROBE "/usr/local/bin/guest-modprobe"
#define MISSING_MODULES_FIFO "/dev/missing-modules"

struct missing_feature {
  uint32_t pid;       /* 0 if the program is unknown */
  uint32_t container; /* in virtual time, the job that started it, or 0 */
  char text[160];     /* the program's name, a newline, and what it asked for */
};

/*
 * Watches this process and its descendants, and makes `modprobe` the kernel's module loader. Returns a descriptor that is
 * readable while a request is pending.
 */
int watch_features(const char *modprobe);
/* Lets a pending request continue, after calling `report` if it needs a missing feature. */
void handle_feature_request(void (*report)(const struct missing_feature *));

#endif
