/*
 * Usage: driver SEED INPUTS
 *
 * Feeds a harness INPUTS mutations of its examples, generated deterministically from SEED. On failure (a sanitizer
 * error, a failed CHECK, a signal or a ten-second timeout), prints the seed and the input's index and bytes.
 */
#define _GNU_SOURCE
#include <sanitizer/common_interface_defs.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fuzz.h"

#define MAX_INPUT_BYTES 4096
#define INPUT_TIMEOUT_SECONDS 10

static uint64_t state;
static unsigned long long seed, number;
static char input[MAX_INPUT_BYTES];
static size_t input_len;

/* xorshift64* */
static uint64_t next_random(void) {
  state ^= state >> 12;
  state ^= state << 25;
  state ^= state >> 27;
  return state * 2685821657736338717u;
}

static size_t random_below(size_t n) { return n ? (size_t)(next_random() % n) : 0; }

static void print_input(void) {
  fprintf(stderr, "\nseed %llu, input %llu, %zu bytes: ", seed, number, input_len);
  for (size_t i = 0; i < input_len; i++) fprintf(stderr, "%02x", (unsigned char)input[i]);
  fputc('\n', stderr);
}

static void on_signal(int signal) {
  fprintf(stderr, signal == SIGALRM ? "input timed out after %d seconds" : "signal", INPUT_TIMEOUT_SECONDS);
  print_input();
  _exit(1);
}

void fail_check(const char *file, int line, const char *condition) {
  fprintf(stderr, "%s:%d: check failed: %s", file, line, condition);
  print_input();
  _exit(1);
}

static void insert(size_t offset, const char *data, size_t len) {
  if (len > MAX_INPUT_BYTES - input_len) len = MAX_INPUT_BYTES - input_len;
  memmove(input + offset + len, input + offset, input_len - offset);
  memcpy(input + offset, data, len);
  input_len += len;
}

static void cut(size_t offset, size_t len) {
  if (len > input_len - offset) len = input_len - offset;
  memmove(input + offset, input + offset + len, input_len - offset - len);
  input_len -= len;
}

/* Edge cases: terminators, signs, length limits and separators. */
static const struct example edge_cases[] = {
    EXAMPLE("\0"), EXAMPLE("\xff"), EXAMPLE("\x7f"), EXAMPLE("\x80"), EXAMPLE("\n"), EXAMPLE("\r\n\r\n"), EXAMPLE(" "), EXAMPLE("\""), EXAMPLE("="),
    EXAMPLE("\0\0\0\0"), EXAMPLE("\xff\xff\xff\xff"), EXAMPLE("\0\1\0\0"), EXAMPLE("\0\1\0\1"), EXAMPLE("\x80\0\0\0"),
    EXAMPLE("-1"), EXAMPLE("0"), EXAMPLE("4294967296"), EXAMPLE("9223372036854775808"), EXAMPLE("99999999999999999999999999")};

static void mutate(void) {
  const struct example *o = &edge_cases[random_below(sizeof edge_cases / sizeof *edge_cases)], *e = &examples[random_below(n_examples)];
  size_t offset = random_below(input_len + 1), from = random_below(e->len);
  switch (random_below(7)) {
    case 0:
      if (offset < input_len) input[offset] = (char)next_random();
      return;
    case 1:
      if (offset < input_len) input[offset] = (char)(input[offset] ^ 1 << random_below(8));
      return;
    case 2:
      cut(offset, 1 + random_below(8));
      return;
    case 3: /* truncate */
      input_len = offset;
      return;
    case 4:
      insert(offset, o->data, o->len);
      return;
    case 5:
      cut(offset, o->len);
      insert(offset < input_len ? offset : input_len, o->data, o->len);
      return;
    default: /* splice in part of another example */
      insert(offset, e->data + from, random_below(e->len - from + 1));
  }
}

int main(int argc, char **argv) {
  if (argc != 3) {
    fputs("usage: driver SEED INPUTS\n", stderr);
    return 2;
  }
  seed = strtoull(argv[1], NULL, 10);
  state = seed * 0x9e3779b97f4a7c15u + 1;
  unsigned long long inputs = strtoull(argv[2], NULL, 10);
  __sanitizer_set_death_callback(print_input);
  signal(SIGALRM, on_signal);
  for (number = 0; number < inputs; number++) {
    const struct example *e = &examples[number < n_examples ? number : random_below(n_examples)];
    input_len = 0;
    insert(0, e->data, e->len);
    /* Run the unmodified examples first. */
    for (size_t times = number < n_examples ? 0 : 1 + random_below(6); times > 0; times--) mutate();
    /* Allocate the exact size so that the sanitizer detects over-reads. */
    char *exact = malloc(input_len ? input_len : 1);
    if (!exact) return 2;
    memcpy(exact, input, input_len);
    alarm(INPUT_TIMEOUT_SECONDS);
    int read = fuzz_one(input_len ? exact : exact + 1, input_len);
    CHECK(read || number >= n_examples);
    free(exact);
  }
  printf("%llu inputs from seed %llu\n", number, seed);
  return 0;
}
