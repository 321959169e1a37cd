#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: in the `regex` of HTTP_GET, ^ matches wherever a read from the socket begins, so the result depends on how the
#   response is divided into TCP segments.
# Guessed: the same bytes always give the same result.
# Seen: `regex ^ready` rejects the body "not ready" if it comes in one piece, and accepts it if "ready" comes later.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
head='HTTP/1.0 200 OK\r\nContent-Length: 9\r\n\r\n'
serve TCP-LISTEN:81 <<< "printf '${head}not ready'; sleep 0.5"
serve TCP-LISTEN:82 <<< "printf '${head}not '; sleep 1; printf ready; sleep 0.5"
start_keepalived < <(for port in 81 82; do check $port HTTP_GET 'url {' 'path /' 'regex "^ready"' '}'; done)
sleep 4
results 1
GUEST
)
expect "$seen" << 'SEEN'
port 81: down
port 82: up
SEEN
