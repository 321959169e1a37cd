/* Fuzzes the response parsers: HTTP, banners and datagrams. */
#define _GNU_SOURCE
#include "../../images/node/src/common/response.h"

#include <stdlib.h>
#include <string.h>

#include "fuzz.h"

const struct example examples[] = {
    EXAMPLE("HTTP/1.1 200 OK\r\nServer: nginx\r\nContent-Type: application/json\r\nContent-Length: 74\r\nX-Lab-Server: rs1\r\n\r\n"
            "{\"server\":\"rs1\",\"client\":\"10.0.0.1:10000\",\"asked\":\"10.0.0.9:80\",\"n\":7}\n"),
    EXAMPLE("HTTP/1.0 503 no\r\n\r\n"),
    EXAMPLE("HTTP/1.1 200 OK\r\ncontent-length:0\r\n\r\n"),
    EXAMPLE("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 301 Moved\r\nLocation: /a\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok"),
    EXAMPLE("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;x=y\r\no\r\nA\r\nk123456789\r\n0\r\nTrailer: 1\r\n\r\n"),
    EXAMPLE("\x59\0\0\0\n11.8.3-MariaDB-log\0\1\0\0\0abcdefgh\0"),
    EXAMPLE("220 rs1 ESMTP\r\n"),
    EXAMPLE("{\"server\":\"rs2\",\"client\":\"[::1]:53\",\"asked\":\"[::2]:53\",\"n\":123456789012}\n"),
};
const size_t n_examples = sizeof examples / sizeof *examples;

/* Summarizes a copy of exactly this size, because decoding chunks modifies it. */
static int summarize_copy(const char *data, size_t len, int ended, struct response_summary *out) {
  char *copy = malloc(len ? len : 1);
  CHECK(copy);
  int result = summarize_http_response(memcpy(copy, data, len), len, ended, "ok", out);
  /* The probe parses an incomplete response again once it has more of it. */
  CHECK(result != 0 || memcmp(copy, data, len) == 0);
  free(copy);
  return result;
}

static void check_summaries(const char *data, size_t len) {
  struct response_summary open, ended, raw;
  int open_result = summarize_copy(data, len, 0, &open), ended_result = summarize_copy(data, len, 1, &ended);
  CHECK(ended_result != 0 && (open_result == 0 || open_result == ended_result));
  if (ended_result == 1) CHECK((ended.status >= 200 || ended.status == 101) && ended.status <= 999);
  if (open_result == 1) CHECK(open.status == ended.status && open.digest == ended.digest && open.has_text == ended.has_text);
  summarize_raw_response(data, len, "ok", &raw);
  CHECK(raw.has_text == (memmem(data, len, "ok", 2) != NULL));
}

int fuzz_one(const char *data, size_t len) {
  struct http_response response;
  const char *content;
  size_t content_len;
  char name[SERVER_NAME_MAX + 1];
  int read = 0;
  check_summaries(data, len);
  if (parse_http_response(data, len, &response) == 1) {
    read = 1;
    CHECK(response.head <= len && memcmp(data + response.head - 4, "\r\n\r\n", 4) == 0);
    CHECK(response.status >= 0 && response.status <= 999 && response.length >= -1);
    CHECK(line_length(data + response.head, len - response.head) <= len - response.head);
  }
  if (parse_banner(data, len, &content, &content_len)) {
    read = 1;
    CHECK(content >= data && content_len <= len && content + content_len <= data + len);
  }
  /* The name is written into a JSON string without escaping. */
  parse_server_name(data, len, name);
  for (const char *c = name; *c; c++) CHECK(*c > ' ' && *c != '"' && *c != '\\' && *c < 127);
  CHECK(parse_sequence_number(data, len) >= 0);
  const char *after = find_after(data, len, "\"n\":");
  CHECK(!after || (after >= data + 4 && after <= data + len));
  return read || *name;
}
