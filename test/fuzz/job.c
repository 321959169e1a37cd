/* Fuzzes the handover parsers: job lines, the archive length and fragmented node messages. */
#define _GNU_SOURCE
#include "../../images/node/src/nodectl/job.h"

#include <stdio.h>
#include <string.h>

#include "fuzz.h"

const struct example examples[] = {
    EXAMPLE("60000 12 6 8 1234\n"),
    EXAMPLE("lb1 0123456789abcdef0123456789abcdef 10240\n"),
    EXAMPLE("n1.0\n"),
    EXAMPLE("10240\n"),
    EXAMPLE("unpacked\nready\n"),
    EXAMPLE("failed: its init script exited with code 3\n"),
};
const size_t n_examples = sizeof examples / sizeof *examples;

/* Parsed fields must be within their limits. */
static int check_job_lines(const char *text) {
  struct job_head head;
  struct job_node node;
  char port[IFNAMSIZ];
  int read = 0;
  if (parse_job_head(text, &head) == 0) {
    read++;
    CHECK(head.timeout_ms >= 0 && head.max_booting > 0 && head.n_nodes >= 0 && head.n_nodes <= MAX_NODES && head.n_ports >= 0 && head.n_ports <= MAX_PORTS &&
         head.batch_len >= 0 && head.batch_len <= MAX_FILES_BYTES);
  }
  if (parse_job_node(text, &node) == 0) {
    read++;
    CHECK(*node.name && strlen(node.name) <= NODE_NAME_MAX && strlen(node.token) == TOKEN_LEN && node.files_len >= 0 && node.files_len <= MAX_FILES_BYTES);
    CHECK(!strpbrk(node.name, " \n") && !strpbrk(node.token, " \n"));
  }
  if (parse_job_port(text, port) == 0) {
    read++;
    CHECK(*port && strlen(port) < IFNAMSIZ && strncmp(text, port, strlen(port)) == 0);
  }
  return read;
}

/* Any fragmented input must yield only complete, printable lines within the length limit. */
static int check_messages(const char *data, size_t len) {
  struct line line = {.len = 0};
  char message[MAX_LINE_LEN];
  int read = 0, parsed = 0;
  while (len > 0 && parsed >= 0) {
    size_t piece = sizeof line.text - line.len;
    CHECK(piece > 0);
    if (piece > len) piece = len;
    memcpy(line.text + line.len, data, piece);
    line.len += piece;
    data += piece;
    len -= piece;
    while ((parsed = pop_line(&line, message)) > 0) {
      read++;
      CHECK(strlen(message) < sizeof message);
      for (const char *c = message; *c; c++) CHECK(*c >= ' ' && *c <= '~');
    }
  }
  return read;
}

int fuzz_one(const char *data, size_t len) {
  char text[4200];
  memcpy(text, data, len);
  text[len] = 0;
  long long length = parse_files_length(data, len);
  CHECK(length >= -1 && length <= MAX_FILES_BYTES);
  return check_job_lines(text) + (length >= 0) + check_messages(data, len);
}
