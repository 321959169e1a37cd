#define _GNU_SOURCE
#include "job.h"

#include <string.h>

#include "../common/numbers.h"

/* Reads a token of 1 to `max_len` characters, up to a space or newline. Returns a pointer past it, or NULL. */
static const char *read_token(const char *cursor, size_t max_len, char *out) {
  size_t len = strcspn(cursor, " \n");
  if (len == 0 || len > max_len) return NULL;
  memcpy(out, cursor, len);
  out[len] = 0;
  return cursor + len;
}

/* Reads a number from min to max; returns what follows it, or NULL. */
static const char *read_number(const char *cursor, long long min, long long max, long long *out) {
  size_t len = parse_leading_number(cursor, strlen(cursor), max, out);
  return len > 0 && *out >= min ? cursor + len : NULL;
}

static const char *skip_space(const char *cursor) { return cursor && *cursor == ' ' ? cursor + 1 : NULL; }

static int expect_end(const char *cursor) { return cursor && (*cursor == 0 || strcmp(cursor, "\n") == 0) ? 0 : -1; }

int parse_job_head(const char *line, struct job_head *out) {
  const char *cursor = skip_space(read_number(line, 0, MAX_TIMEOUT_MS, &out->timeout_ms));
  if (cursor) cursor = skip_space(read_number(cursor, 1, MAX_NODES, &out->max_booting));
  if (cursor) cursor = skip_space(read_number(cursor, 0, MAX_NODES, &out->n_nodes));
  if (cursor) cursor = skip_space(read_number(cursor, 0, MAX_PORTS, &out->n_ports));
  if (cursor) cursor = read_number(cursor, 0, MAX_FILES_BYTES, &out->batch_len);
  return expect_end(cursor);
}

int parse_job_node(const char *line, struct job_node *out) {
  const char *cursor = skip_space(read_token(line, NODE_NAME_MAX, out->name));
  if (cursor) cursor = skip_space(read_token(cursor, TOKEN_LEN, out->token));
  if (cursor) cursor = read_number(cursor, 0, MAX_FILES_BYTES, &out->files_len);
  return strlen(out->token) == TOKEN_LEN ? expect_end(cursor) : -1;
}

int parse_job_port(const char *line, char out[IFNAMSIZ]) { return expect_end(read_token(line, IFNAMSIZ - 1, out)); }

long long parse_files_length(const char *line, size_t len) {
  long long length;
  return len > 1 && line[len - 1] == '\n' && parse_leading_number(line, len, MAX_FILES_BYTES, &length) == len - 1 ? length : -1;
}

int pop_line(struct line *from, char to[MAX_LINE_LEN]) {
  char *end = memchr(from->text, '\n', from->len);
  if (!end) return from->len == MAX_LINE_LEN ? -1 : 0;
  size_t len = (size_t)(end - from->text);
  for (size_t i = 0; i < len; i++) to[i] = from->text[i] < ' ' || from->text[i] > '~' ? '?' : from->text[i];
  to[len] = 0;
  from->len -= len + 1;
  memmove(from->text, end + 1, from->len);
  return 1;
}
