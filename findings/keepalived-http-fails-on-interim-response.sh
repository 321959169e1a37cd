#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: with `http_protocol 1.1`, HTTP_GET takes an interim response, such as 103 Early Hints, for the final one.
#   RFC 9110 §15.2 requires a client to accept 1xx responses before the final one, even if it does not expect any.
# Guessed: the status code of the final response counts.
# Seen: a server that sends 200 is up (port 1001). One that sends 103 and then 200 is down (port 1002).
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
respond() { serve "TCP-LISTEN:$1" <<< "sed -nu '/^\r/q'; printf '$2HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nready'"; }
respond 1001 ''
respond 1002 'HTTP/1.1 103 Early Hints\r\nLink: </site.css>; rel=preload\r\n\r\n'
start_keepalived << CONF
$(for port in 1001 1002; do check $port HTTP_GET 'http_protocol 1.1' 'url {' 'path /' 'status_code 200' '}'; done)
CONF
results 2
GUEST
)
expect "$seen" << 'SEEN'
port 1001: up
port 1002: down
SEEN
