/*
 * Preloaded into the User-Mode Linux kernel. It puts each process of its guest at one address, directly below its own
 * environment (STUB_START, arch/um/kernel/um_arch.c), and the host puts the stack of each process somewhere in the same
 * 16 GB. About once in a million processes the two overlap: "start_userspace : expected SIGSTOP, got status =
 * 2816", and the guest cannot fork. The kernel knows this and requests fixed addresses (personality,
 * arch/um/os-Linux/main.c), which the default seccomp profile of container engines blocks.
 *
 * With this library the kernel's main function has its stack and environment two TB below the top, where no host places
 * anything at random: stacks are in the highest 16 GB, mappings in the highest TB below these.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <string.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "umlstub.h"

/* The environment, and the auxiliary vector, which the kernel reads behind it. */
#define STRINGS (1UL << 20)
#define POINTERS (1UL << 20)

typedef int main_function(int argc, char **argv, char **envp);
typedef int start_function(main_function *main, int argc, char **argv, void (*init)(void), void (*fini)(void), void (*rtld_fini)(void),
                           void *stack_end);
start_function __libc_start_main;

static main_function *real_main;
static int saved_argc, result;
static char **saved_argv, **low_envp;
static ucontext_t caller_context, low_context;

static void run(void) { result = real_main(saved_argc, saved_argv, low_envp); }

/* Copies the environment, without this library, and the auxiliary vector; returns whether there is room. */
static int copy_environment(char **envp, char *base) {
  char *string = base + STACK_BYTES, **pointer = low_envp = (char **)(void *)(base + STACK_BYTES - STRINGS - POINTERS);
  char **end = (char **)(void *)(base + STACK_BYTES - STRINGS);
  for (; *envp; envp++) {
    size_t length = strlen(*envp) + 1;
    if (strncmp(*envp, "LD_PRELOAD=", 11) == 0) continue;
    if (length > (size_t)(string - (base + STACK_BYTES - STRINGS)) || pointer + 1 >= end) return 0;
    string -= length;
    *pointer++ = memcpy(string, *envp, length);
  }
  *pointer++ = NULL;
  const Elf64_auxv_t *aux = (const Elf64_auxv_t *)(const void *)(envp + 1);
  Elf64_auxv_t *to = (Elf64_auxv_t *)(void *)pointer;
  do {
    if ((char **)(void *)(to + 1) > end) return 0;
    *to++ = *aux;
  } while (aux++->a_type != AT_NULL);
  return 1;
}

static int low_main(int argc, char **argv, char **envp) {
  char *base = mmap((void *)(STACK_TOP - STACK_BYTES), STACK_BYTES, PROT_READ | PROT_WRITE,
                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED_NOREPLACE, -1, 0);
  if (base != (char *)(STACK_TOP - STACK_BYTES) || !copy_environment(envp, base) || getcontext(&low_context) != 0) return real_main(argc, argv, envp);
  saved_argc = argc;
  saved_argv = argv;
  low_context.uc_stack.ss_sp = base;
  low_context.uc_stack.ss_size = STACK_BYTES - STRINGS - POINTERS;
  low_context.uc_link = &caller_context;
  makecontext(&low_context, run, 0);
  return swapcontext(&caller_context, &low_context) == 0 ? result : 1;
}

int __libc_start_main(main_function *main, int argc, char **argv, void (*init)(void), void (*fini)(void), void (*rtld_fini)(void),
                      void *stack_end) {
  start_function *start = (start_function *)dlsym(RTLD_NEXT, "__libc_start_main");
  real_main = main;
  return start(low_main, argc, argv, init, fini, rtld_fini, stack_end);
}
