#define _GNU_SOURCE
#include "rules.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../common/die.h"
#include "../common/numbers.h"

static const struct {
  const char *name;
  size_t n_args;
} kinds[] = {{"page", 5}, {"file", 5}, {"text", 1}, {"greeting", 2}, {"reply", 3}, {"mailbox", 1}, {"name", 1}, {"server", 1}};

static struct rule *first, **last = &first;

/* Takes the next field of a line, and decodes it in place. */
static char *take_field(char **line, size_t *len) {
  char *field = strsep(line, "\t");
  if (!field) die("a rule has too few fields");
  *len = 0;
  for (const char *c = field; *c; c++) {
    int is_encoded = *c == '%' && c[1] && c[2];
    field[(*len)++] = is_encoded ? (char)strtol((char[]){c[1], c[2], 0}, NULL, 16) : *c;
    if (is_encoded) c += 2;
  }
  field[*len] = 0;
  return field;
}

void add_rules(char *text) {
  for (char *line; (line = strsep(&text, "\n"));) {
    if (!*line) continue;
    size_t len, kind = 0;
    const char *name = take_field(&line, &len);
    while (strcmp(name, kinds[kind].name) != 0)
      if (++kind == sizeof kinds / sizeof *kinds) die("unknown rule \"%s\"", name);
    struct rule *r = *last = calloc(1, sizeof *r);
    if (!r) die("out of memory");
    r->kind = (enum rule_kind)kind;
    r->address = take_field(&line, &len);
    const char *port = take_field(&line, &len);
    r->port = *port ? (int)require_int_argument("PORT", port, 1, 65535) : 0;
    for (size_t i = 0; i < kinds[kind].n_args; i++) r->args[i].data = take_field(&line, &r->args[i].len);
    last = &r->next;
  }
}

const struct rule *next_rule(const struct session *s, const struct rule *previous) {
  const struct rule *r = previous ? previous->next : first;
  while (r && ((r->port && r->port != s->port) || (*r->address && strcmp(r->address, s->address) != 0))) r = r->next;
  return r;
}

const struct rule *find_rule(const struct session *s, enum rule_kind kind) {
  const struct rule *r = NULL;
  while ((r = next_rule(s, r)) && r->kind != kind) {}
  return r;
}

int read_file(const char *path, struct buf *out) {
  char part[4096];
  ssize_t n;
  int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) return -1;
  while ((n = read(fd, part, sizeof part)) > 0) buf_add(out, part, (size_t)n);
  close(fd);
  return (int)n;
}
