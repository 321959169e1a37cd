/*
 * Keeps a guest kernel and its processes on one CPU of the host. They take turns at every system call, and waking the next one
 * on another CPU takes longer than most calls. On a busy machine it also means waiting for that CPU.
 */
#ifndef AFFINITY_H
#define AFFINITY_H

/* Lets the host's scheduler move the kernel when it next wakes up, if the last such chance was long enough ago. */
void unpin_cpu(void);
/* After `unpin_cpu`, moves the processes to the kernel's CPU, and keeps all of them there. */
void pin_cpu(void);

#endif
