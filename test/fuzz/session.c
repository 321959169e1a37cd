/* Fuzzes the responder's protocols. The input arrives in two parts. */
#include "../../images/node/src/responder/rules.h"

#include <string.h>

#include "fuzz.h"

const struct example examples[] = {
    EXAMPLE("PROXY TCP4 10.0.0.1 10.0.0.2 4000 80\r\nGET http://a/up?b HTTP/1.1\r\nHost: a:80\r\n\r\nHEAD /json HTTP/1.0\n\n"),
    EXAMPLE("\r\n\r\n\0\r\nQUIT\n\x21\x11\0\14abcdefghijklPOST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\nA: b\r\n\r\n"),
    EXAMPLE("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0\0\0\6\1\5\0\0\0\1\x82\x86\x84\1\1a"),
    EXAMPLE("\1\1\0\1\0\10\0\0\0\1\0\0\0\0\0\0\1\4\0\1\0\20\0\0\13\3REQUEST_URI/up\1\4\0\1\0\0\0\0\1\5\0\1\0\0\0\0"),
    EXAMPLE("\0\22\0\0\13\0REQUEST_URI\3\0/up"),
    EXAMPLE("33:CONTENT_LENGTH\0002\0REQUEST_URI\0/up\0,ab"),
    EXAMPLE("EHLO a\r\nMAIL FROM:<a>\r\nDATA\r\ntext\r\n.\r\nQUIT\r\n"),
    EXAMPLE("\26\3\0\0\171\1\0\0\165\3\0"),
    EXAMPLE("\0\0\0\11\0\3\0\0\0"),
    EXAMPLE("stats\r\n"),
};
const size_t n_examples = sizeof examples / sizeof *examples;

int fuzz_one(const char *data, size_t len) {
  static char rules[] = "page\t\t80\ta\t/up\t301\tlocation: /%0d%0a\tok\ngreeting\t\t\t220%0d%0a\t0\nreply\t\t\tstats%0d%0a\tEND\t\n";
  static int has_rules;
  if (!has_rules++) add_rules(rules);
  struct session s = {.server = "rs1", .port = 80};
  size_t sent = 0;
  for (size_t part = 0; part < 2 && !session_is_over(&s); part++) {
    session_receive(&s, data + part * (len / 2), part ? len - len / 2 : len / 2);
    for (struct buf *out; (out = session_output(&s))->len > 0; out->len = 0) sent += out->len;
  }
  CHECK(s.body >= 0 && strlen(s.request.path) < sizeof s.request.path && !strchr(s.request.host, '"'));
  session_free(&s);
  return sent > 0;
}
