/*
 * User-Mode Linux reboots by executing itself again, and leaves its descriptors open. The new kernel could then not attach to
 * the tap devices, which the old descriptors still own.
 */
#define _GNU_SOURCE
#include <unistd.h>

__attribute__((constructor)) static void close_inherited_descriptors(void) { closefrom(STDERR_FILENO + 1); }
