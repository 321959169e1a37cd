/* Parsing of numbers in untrusted text: only decimal digits, within bounds. */
#ifndef NUMBERS_H
#define NUMBERS_H

#include <stddef.h>

/*
 * Parses the number at the start of `text`, which need not be NUL-terminated. Returns the digit count, or 0 if there
 * are no digits or the value exceeds `max`.
 */
size_t parse_leading_number(const char *text, size_t len, long long max, long long *out);

/* Parses an integer argument in the range min..max. On failure, prints an error and exits with code 2. */
long long require_int_argument(const char *name, const char *text, long long min, long long max);

#endif
