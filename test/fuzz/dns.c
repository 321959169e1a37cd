/* Fuzzes the DNS response parser, for UDP and TCP. */
#include "../../images/node/src/common/dns.h"

#include <string.h>

#include "fuzz.h"

#define QUESTION "\6server\3lab\0\0\20\0\1"
#define ANSWER "\0\7\x85\x80\0\1\0\1\0\0\0\0" QUESTION "\xc0\x0c\0\20\0\1\0\0\0\0\0\x11\x10{\"server\":\"rs1\"}"

const struct example examples[] = {
    EXAMPLE(ANSWER),
    EXAMPLE("\0\x39" ANSWER),
    EXAMPLE("\0\7\x85\x83\0\1\0\0\0\0\0\0" QUESTION), /* NXDOMAIN */
};
const size_t n_examples = sizeof examples / sizeof *examples;

/* Parses a response and checks that the extracted text lies within the input. */
static int check_response(const char *data, size_t len, int tcp) {
  unsigned short id;
  const char *text;
  size_t text_len;
  if (dns_answer(data, len, tcp, &id, &text, &text_len) <= 0) return 0;
  if (!text) CHECK(text_len == 0);
  else CHECK(text >= data && text + text_len <= data + len);
  if (text_len > 0) CHECK(text[0] == '{' && text[text_len - 1] == '}');
  return 1;
}

int fuzz_one(const char *data, size_t len) { return check_response(data, len, 0) + check_response(data, len, 1); }
