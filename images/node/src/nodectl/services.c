#define _GNU_SOURCE
#include "services.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../common/die.h"
#include "ready.h"

static const char *const actions[] = {[STATUS] = "status", [START] = "start", [STOP] = "stop"};

/* Splits `text` in place into a NULL-terminated array. An empty string yields no tokens. */
static char **split(char *text, char separator) {
  size_t n = *text != 0, i = 0;
  const char parts[] = {separator, 0};
  for (const char *c = text; *c; c++) n += *c == separator;
  char **tokens = calloc(n + 1, sizeof *tokens);
  if (!tokens) die("out of memory");
  for (char *rest = text; i < n; i++) tokens[i] = strsep(&rest, parts);
  return tokens;
}

/* Reads a line's fields; it has at least four. */
static void read_fields(const char *text, size_t size, struct service_line *line) {
  line->name = strndup(text, size);
  if (!line->name) die("out of memory");
  char *rest = line->name;
  strsep(&rest, "\t");
  char *after = strsep(&rest, "\t"), *ready = strsep(&rest, "\t");
  line->after = split(after, ' ');
  line->ready = split(ready, ' ');
  line->argv = split(rest, '\t');
}

static int has_service(const struct service_line *lines, int n, const char *name, size_t len) {
  for (int i = 0; i < n; i++)
    if (strlen(lines[i].name) == len && memcmp(lines[i].name, name, len) == 0) return 1;
  return 0;
}

/* Returns what is wrong with a line's readiness conditions, or NULL. */
static const char *validate_readiness(const struct service_line *line, const struct service_line *before, int n) {
  for (char **name = line->after; *name; name++)
    if (!has_service(before, n, *name, strlen(*name))) return "depends on a service that is not defined earlier";
  for (char **condition = line->ready; *condition; condition++)
    if (!is_condition(*condition)) return "has an invalid readiness condition";
  return NULL;
}

int parse_services(const char *text, size_t len, struct service_line **out, char *reason, size_t reason_size) {
  struct service_line *lines = NULL;
  int n = 0;
  for (int number = 1; len > 0; number++) {
    const char *end = memchr(text, '\n', len);
    size_t size = end ? (size_t)(end - text) : len;
    const char *tab = memchr(text, '\t', size), *command = tab;
    size_t name = tab ? (size_t)(tab - text) : 0;
    const char *error = NULL;
    for (int field = 0; field < 2 && command; field++) command = memchr(command + 1, '\t', (size_t)(text + size - command - 1));
    if (memchr(text, 0, size)) error = "has a NUL byte";
    else if (name == 0 || memchr(text, ' ', name) || !command || command + 1 == text + size || command[1] == '\t')
      error = "must have a name, dependencies, conditions and a command, separated by tabs";
    else if (name > SERVICE_NAME_MAX) error = "has a name that is too long";
    else if (has_service(lines, n, text, name)) error = "has a duplicate name";
    if (error) {
      snprintf(reason, reason_size, "line %d %s", number, error);
      free_services(lines, n);
      return -1;
    }
    struct service_line *grown = reallocarray(lines, (size_t)n + 1, sizeof *lines);
    if (!grown) die("out of memory");
    lines = grown;
    read_fields(text, size, &lines[n]);
    error = validate_readiness(&lines[n], lines, n);
    n++;
    if (error) {
      snprintf(reason, reason_size, "line %d %s", number, error);
      free_services(lines, n);
      return -1;
    }
    size += end != NULL;
    text += size;
    len -= size;
  }
  *out = lines;
  return n;
}

void free_services(struct service_line *lines, int n) {
  for (int i = 0; i < n; i++) {
    free(lines[i].name);
    free(lines[i].after);
    free(lines[i].ready);
    free(lines[i].argv);
  }
  free(lines);
}

int parse_service_request(const char *text, size_t len, struct service_request *out) {
  if (len == 0 || memchr(text, '\n', len) != text + len - 1 || memchr(text, 0, len)) return -1;
  const char *space = memchr(text, ' ', len);
  size_t action = space ? (size_t)(space - text) : len - 1, name = space ? len - action - 2 : 0;
  if (name > SERVICE_NAME_MAX) return -1;
  *out = (struct service_request){0};
  if (space) memcpy(out->name, space + 1, name);
  for (size_t i = 0; i < sizeof actions / sizeof *actions; i++)
    if (strlen(actions[i]) == action && memcmp(actions[i], text, action) == 0) {
      out->action = (enum action)i;
      return out->action == STATUS || name > 0 ? 0 : -1;
    }
  return -1;
}
