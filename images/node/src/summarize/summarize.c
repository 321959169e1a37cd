/*
 * Usage: summarize TEXT FILE...
 *
 * Summarizes HTTP responses that `curl --include --raw` has saved, as the probe would (common/response.h), and
 * removes the files. Prints a JSON line for each, which is empty if the response is missing or invalid:
 *   {"server":"rs1","digest":123,"hasText":true}
 */
#include <stdio.h>

#include "../common/buf.h"
#include "../common/response.h"

int main(int argc, char **argv) {
  for (int i = 2; i < argc; i++) {
    struct buf response = {0};
    struct response_summary summary;
    char part[65536];
    FILE *file = fopen(argv[i], "re");
    for (size_t n; file && (n = fread(part, 1, sizeof part, file)) > 0;) buf_add(&response, part, n);
    if (file) fclose(file), remove(argv[i]);
    if (response.len > 0 && summarize_http_response(response.data, response.len, 1, argv[1], &summary) == 1)
      printf("{\"server\":\"%s\",\"digest\":%u,\"hasText\":%s}", summary.server, summary.digest, summary.has_text ? "true" : "false");
    putchar('\n');
    buf_free(&response);
  }
  return 0;
}
