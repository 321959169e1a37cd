#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: the `regex` of HTTP_GET searches the status line and the headers as well as the body.
# Guessed: like `digest`, it applies to the body.
# Seen: `regex OK` accepts the body "FAIL", because the status line is "200 OK". `regex ^FAIL$` rejects that body.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
for port in 81 82 83; do
  serve TCP-LISTEN:$port <<< 'printf "HTTP/1.0 200 OK\r\nContent-Length: 4\r\n\r\nFAIL"; sleep 0.5'
done
search() {
  check "$1" HTTP_GET 'url {' 'path /' "regex \"$2\"" '}'
}
start_keepalived < <(search 81 OK; search 82 '^FAIL$'; search 83 FAIL)
sleep 3
results 1
GUEST
)
expect "$seen" << 'SEEN'
port 81: up
port 82: down
port 83: up
SEEN
