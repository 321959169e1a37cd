/*
 * The vDSO of User-Mode Linux makes a system call for each reading of the clock (arch/x86/um/vdso/um_vdso.c), and half of the
 * calls of keepalived's health checks are such readings. In virtual time, the clock stands still while a process runs. So the time
 * at which it has resumed will do, plus the offset that an earlier system call has shown.
 */
#define _GNU_SOURCE
#include "vdso.h"

#include <elf.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/syscall.h>
#include <time.h>

#include "../preload/umlstub.h"

#define SECOND_NS 1000000000LL
#define PAGE_BYTES 4096UL
/* A loop that waits for the clock must let it advance, so it makes a system call after this many readings. */
#define MAX_READINGS 16
/* No two readings are equal. Together, these steps are no longer than a system call. */
#define READING_NS 64
/* A longer system call was interrupted, and does not show when the kernel has read the clock. */
#define MAX_CALIBRATION_NS 10240
/* adjtimex(2) can change the speed of a clock. */
#define MAX_OFFSET_AGE_NS SECOND_NS

/* Fills the unused end of the first page of struct stub_data (arch/um/include/shared/skas/stub-data.h). Each address space has its own. */
struct shared_time {
  int64_t now_ns;
  int64_t offset_ns, offset_expiry_ns;
  clockid_t offset_clock;
  short readings;
  /* The kernel releases a process just before it calls this library, and the host may run the process first. */
  _Atomic short is_current;
};

/* In a process, the two pages of that structure are directly below the kernel's environment (STUB_DATA, as-layout.h). */
#define SHARED_TIME ((volatile struct shared_time *)(STACK_TOP - PAGE_BYTES) - 1)

/* The linker defines the bounds of a section. */
extern const char __start_vdso_code[], __stop_vdso_code[];

static int is_patched;

/* This function is copied into the vDSO, so it must refer to nothing else in this library. */
__attribute__((section("vdso_code"), used, no_stack_protector, no_sanitize("address", "undefined"))) static long
read_clock(clockid_t clock, struct timespec *time) {
  volatile struct shared_time *shared = SHARED_TIME;
  while (!shared->is_current) __builtin_ia32_pause();
  int64_t now_ns = shared->now_ns;
  if (clock == shared->offset_clock && now_ns < shared->offset_expiry_ns && shared->readings < MAX_READINGS) {
    int64_t time_ns = now_ns + shared->offset_ns + READING_NS * ++shared->readings;
    time->tv_sec = time_ns / SECOND_NS;
    time->tv_nsec = time_ns % SECOND_NS;
    return 0;
  }
  long result;
  __asm__ volatile("syscall" : "=a"(result) : "0"((long)SYS_clock_gettime), "D"((long)clock), "S"(time) : "rcx", "r11", "memory");
  if (result != 0 || (clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_RAW)) return result;
  while (!shared->is_current) __builtin_ia32_pause();
  int64_t resumed_ns = shared->now_ns;
  shared->offset_clock = clock;
  shared->offset_ns = time->tv_sec * SECOND_NS + time->tv_nsec - resumed_ns;
  shared->offset_expiry_ns = resumed_ns - now_ns <= MAX_CALIBRATION_NS ? resumed_ns + MAX_OFFSET_AGE_NS : 0;
  return 0;
}

static struct shared_time *find_shared_time(long futex) { return (struct shared_time *)(((unsigned long)futex | (PAGE_BYTES - 1)) + 1) - 1; }

void share_time(long futex, int64_t now_ns) {
  if (!is_patched) return;
  struct shared_time *shared = find_shared_time(futex);
  shared->now_ns = now_ns;
  shared->readings = 0;
  shared->is_current = 1;
}

void withdraw_time(long futex) {
  if (is_patched) find_shared_time(futex)->is_current = 0;
}

/* Searches the writable segments of the kernel's executable. */
static char *find_in_kernel(const void *bytes, size_t length) {
  const Elf64_Phdr *segments = (const Elf64_Phdr *)getauxval(AT_PHDR);
  for (size_t i = 0; i < getauxval(AT_PHNUM); i++) {
    int is_writable = segments[i].p_type == PT_LOAD && (segments[i].p_flags & PF_W);
    char *found = is_writable ? memmem((void *)segments[i].p_vaddr, segments[i].p_filesz, bytes, length) : NULL;
    if (found) return found;
  }
  return NULL;
}

void patch_vdso(void) {
  static const char known_version[] = "Linux version 7.2";
  /* mov $SYS_clock_gettime, %eax; syscall; ret */
  static const unsigned char old_code[] = {0xb8, SYS_clock_gettime, 0, 0, 0, 0x0f, 0x05, 0xc3};
  enum { FUNCTION_OFFSET = 0x500, JUMP = 0xe9, JUMP_BYTES = 5 };
  int has_known_stack = STACK_TOP - (unsigned long)__builtin_frame_address(0) < STACK_BYTES;
  char *function = find_in_kernel(old_code, sizeof old_code);
  if (!has_known_stack || !function || !find_in_kernel(known_version, strlen(known_version))) return;

  char *image = function - FUNCTION_OFFSET;
  Elf64_Ehdr header;
  memcpy(&header, image, sizeof header);
  size_t code_bytes = (size_t)(__stop_vdso_code - __start_vdso_code);
  if (memcmp(header.e_ident, ELFMAG, SELFMAG) != 0 || code_bytes > (size_t)header.e_shnum * header.e_shentsize) return;

  /* The code takes the place of the section headers, which a running program does not need. */
  memcpy(image + header.e_shoff, __start_vdso_code, code_bytes);
  int32_t distance = (int32_t)header.e_shoff - FUNCTION_OFFSET - JUMP_BYTES;
  function[0] = (char)JUMP;
  memcpy(function + 1, &distance, sizeof distance);
  header.e_shoff = header.e_shnum = header.e_shstrndx = 0;
  memcpy(image, &header, sizeof header);
  is_patched = 1;
}
