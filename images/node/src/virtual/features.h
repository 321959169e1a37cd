/*
 * Detects that a program asks for something that the guest kernel lacks. Such a request fails, which a script may ignore, so
 * the lab could pass although it would fail on another kernel.
 */
#ifndef GUEST_FEATURES_H
#define GUEST_FEATURES_H

#include <stdint.h>

/* This program writes the names of the modules that it cannot load to the FIFO. */
#define GUEST_MODPROBE "/usr/local/bin/guest-modprobe"
#define MISSING_MODULES_FIFO "/run/missing-modules"

struct missing_feature {
  uint32_t container; /* the job that started it, or 0 if the program is unknown */
  char text[160];     /* the program's name, a newline, and what it asked for */
};

/* Watches this process and its descendants. Returns a descriptor that is readable while a request is pending. */
int watch_features(void);
/* Lets a pending request continue. Returns whether there was one that needs a feature. */
int read_missing_feature(struct missing_feature *out);

#endif
