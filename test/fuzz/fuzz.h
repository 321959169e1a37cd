/*
 * A libFuzzer-style harness interface. Each harness defines examples to mutate, and fuzz_one, which passes bytes to a
 * parser and checks invariants on the result.
 */
#ifndef FUZZ_H
#define FUZZ_H

#include <stddef.h>
#include <stdint.h>

struct example {
  const char *data;
  size_t len;
};
#define EXAMPLE(text) {text, sizeof text - 1}

extern const struct example examples[];
extern const size_t n_examples;

/* Parses arbitrary bytes. Returns nonzero if they were accepted, as every unmodified example must be. */
int fuzz_one(const char *data, size_t len);

/* Aborts the run and prints the input if the condition is false. */
#define CHECK(condition) ((condition) ? (void)0 : fail_check(__FILE__, __LINE__, #condition))
void fail_check(const char *file, int line, const char *condition) __attribute__((noreturn));

#endif
