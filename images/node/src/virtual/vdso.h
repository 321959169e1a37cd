/* Lets the processes of a guest read the monotonic clocks without a system call. */
#ifndef VDSO_H
#define VDSO_H

#include <stdint.h>

/* Call it from the kernel's main function, before the boot. It leaves a kernel alone whose layout it does not know. */
void patch_vdso(void);

/* Gives the time to a process that is about to resume. `futex` is the kernel's address of the one on which that process waits. */
void share_time(long futex, int64_t now_ns);

/* Call it when that process has stopped again. */
void withdraw_time(long futex);

#endif
