#ifndef UMLSTUB_H
#define UMLSTUB_H

/* Where umlstub.so puts the stack and the environment of the kernel's main function. */
#define STACK_TOP 0x7e0000000000UL
#define STACK_BYTES (16UL << 20)

#endif
