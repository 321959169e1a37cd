/* Fuzzes the parsers for the service list and `svc` requests. */
#define _GNU_SOURCE
#include "../../images/node/src/nodectl/services.h"

#include <stdlib.h>
#include <string.h>

#include "../../images/node/src/common/buf.h"
#include "../../images/node/src/nodectl/ready.h"
#include "fuzz.h"

const struct example examples[] = {
    EXAMPLE("nginx\t\ttcp:80 tcp:443\tnginx\t-g\tdaemon off;\nanswer\t\tudp:53\tanswer\trs1\t53\t54\n"),
    EXAMPLE("keepalived\t\t/run/keepalived.pid\tkeepalived\t--dont-fork\t--log-console\n"),
    EXAMPLE("mgmtd\t\t/run/frr/mgmtd.vty\tm\nzebra\tmgmtd\t/run/z.vty\tz\nospfd\tzebra mgmtd\t\to\t\n"),
    EXAMPLE("a\t\t\tb"),
    EXAMPLE("status\n"),
    EXAMPLE("status nginx\n"),
    EXAMPLE("stop keepalived\n"),
    EXAMPLE("start a23456789012345678901234567890123456789012345678901234567890123\n"),
};
const size_t n_examples = sizeof examples / sizeof *examples;

static void print_joined(struct buf *out, char **words, const char *separator) {
  for (char **word = words; *word; word++) buf_print(out, "%s%s", word == words ? "" : separator, *word);
}

static int check_service_list(const char *data, size_t len) {
  struct service_line *lines;
  struct buf serialized = {0};
  char reason[32];
  int n = parse_services(data, len, &lines, reason, sizeof reason);
  if (n < 0) {
    CHECK(strlen(reason) < sizeof reason && strncmp(reason, "line ", 5) == 0);
    return 0;
  }
  for (int i = 0; i < n; i++) {
    CHECK(*lines[i].name && strlen(lines[i].name) <= SERVICE_NAME_MAX && !strpbrk(lines[i].name, " \t\n") && *lines[i].argv[0]);
    for (int j = 0; j < i; j++) CHECK(strcmp(lines[i].name, lines[j].name) != 0);
    for (char **name = lines[i].after; *name; name++) {
      int before = 0;
      for (int j = 0; j < i; j++) before |= strcmp(lines[j].name, *name) == 0;
      CHECK(before);
    }
    for (char **condition = lines[i].ready; *condition; condition++) CHECK(is_condition(*condition));
    buf_print(&serialized, "%s\t", lines[i].name);
    print_joined(&serialized, lines[i].after, " ");
    buf_print(&serialized, "\t");
    print_joined(&serialized, lines[i].ready, " ");
    buf_print(&serialized, "\t");
    print_joined(&serialized, lines[i].argv, "\t");
    buf_print(&serialized, "\n");
  }
  /* The list must round-trip exactly, apart from an optional final newline. */
  CHECK(serialized.len == len || serialized.len == len + 1);
  CHECK(len == 0 || memcmp(serialized.data, data, len) == 0);
  buf_free(&serialized);
  free_services(lines, n);
  return n > 0;
}

int fuzz_one(const char *data, size_t len) {
  struct service_request request;
  int read = check_service_list(data, len);
  if (parse_service_request(data, len, &request) < 0) return read;
  CHECK(request.action == STATUS || *request.name);
  CHECK(strlen(request.name) <= SERVICE_NAME_MAX && !strchr(request.name, '\n'));
  return 1;
}
