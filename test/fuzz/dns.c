/* Fuzzes the DNS response parser, for UDP and TCP. */
#include "../../images/node/src/common/dns.h"

#include <string.h>

#include "fuzz.h"

#define QUESTION "\6server\3lab\0\0\20\0\1"
#define ANSWER "\0\7\x85\x80\0\1\0\1\0\0\0\0" QUESTION "\xc0\x0c\0\20\0\1\0\0\0\0\0\x11\x10{\"server\":\"rs1\"}"

#define TWO_RECORDS "\0\7\x85\x80\0\1\0\2\0\0\0\0" QUESTION
#define ADDRESS(ttl, last) "\xc0\x0c\0\1\0\1\0\0\0" ttl "\0\4\12\0\0" last
#define ALIAS(name) "\xc0\x0c\0\5\0\1\0\0\0\0\0" name
#define DIGEST(records) read_digest(TWO_RECORDS records, sizeof TWO_RECORDS records - 1)

const struct example examples[] = {
    EXAMPLE(ANSWER),
    EXAMPLE(TWO_RECORDS ALIAS("\2\xc0\x13") ADDRESS("\1", "\1")),
    EXAMPLE("\0\x39" ANSWER),
    EXAMPLE("\0\7\x85\x83\0\1\0\0\0\0\0\0" QUESTION), /* NXDOMAIN */
};
const size_t n_examples = sizeof examples / sizeof *examples;

static unsigned read_digest(const char *data, size_t len) {
  unsigned short id;
  struct response_summary summary;
  CHECK(dns_answer(data, len, 0, "", &id, &summary) == 200);
  return summary.digest;
}

/* The digest depends on addresses and aliases, but not on their order, TTL, case or compression. */
static void check_digests(void) {
  CHECK(DIGEST(ADDRESS("\1", "\1") ADDRESS("\1", "\4")) == DIGEST(ADDRESS("\7", "\4") ADDRESS("\7", "\1")));
  CHECK(DIGEST(ADDRESS("\1", "\1") ADDRESS("\1", "\4")) != DIGEST(ADDRESS("\1", "\2") ADDRESS("\1", "\3")));
  CHECK(DIGEST(ALIAS("\2\xc0\x13") ADDRESS("\1", "\1")) == DIGEST(ALIAS("\5\3LAB\0") ADDRESS("\1", "\1")));
  CHECK(DIGEST(ALIAS("\2\xc0\x13") ADDRESS("\1", "\1")) != DIGEST(ALIAS("\5\3org\0") ADDRESS("\1", "\1")));
}

static int check_response(const char *data, size_t len, int tcp) {
  unsigned short id;
  struct response_summary summary;
  int status = dns_answer(data, len, tcp, "10.0.", &id, &summary);
  if (status <= 0) return 0;
  CHECK(summary.status == status && strlen(summary.server) <= SERVER_NAME_MAX);
  return 1;
}

int fuzz_one(const char *data, size_t len) {
  static int runs;
  if (runs++ == 0) check_digests();
  return check_response(data, len, 0) + check_response(data, len, 1);
}
