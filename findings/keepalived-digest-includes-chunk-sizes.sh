#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: with `http_protocol 1.1`, HTTP_GET computes the `digest` of a chunked response over the chunk sizes too.
#   Every HTTP/1.1 client must decode chunks (RFC 9112 §7.1), and a server may split the same page differently each time.
# Guessed: the digest is that of the page, however it is transferred.
# Seen: the page's digest matches with Content-Length (port 1001), but not in a chunk (1002). That of the raw chunks does (1003).
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
respond() { serve "TCP-LISTEN:$1" <<< "sed -nu '/^\r/q'; printf 'HTTP/1.1 200 OK\r\n$2\r\n\r\n$3'"; }
digest() { check "$1" HTTP_GET 'http_protocol 1.1' 'url {' 'path /' "digest $(printf "$2" | md5sum | cut -c 1-32)" '}'; }
chunks='5\r\nready\r\n0\r\n\r\n'
respond 1001 'Content-Length: 5' ready
respond 1002 'Transfer-Encoding: chunked' "$chunks"
respond 1003 'Transfer-Encoding: chunked' "$chunks"
start_keepalived << CONF
$(digest 1001 ready)
$(digest 1002 ready)
$(digest 1003 "$chunks")
CONF
results 3
GUEST
)
expect "$seen" << 'SEEN'
port 1001: up
port 1002: down
port 1003: up
SEEN
