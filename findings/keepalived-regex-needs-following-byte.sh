#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: a `regex` of HTTP_GET that ends in a repetition fails if its match reaches the end of the body, although the response
#   is complete. Any byte after the match, such as a line break, makes it succeed.
# Guessed: `regex "up [0-9]+"` accepts the body "up 7".
# Seen: it rejects "up 7" and accepts "up 7\n". Without the repetition, it accepts both.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
for port in 81 83; do
  serve TCP-LISTEN:$port <<< 'printf "HTTP/1.0 200 OK\r\nContent-Length: 4\r\n\r\nup 7"; sleep 0.5'
done
serve TCP-LISTEN:82 <<< 'printf "HTTP/1.0 200 OK\r\nContent-Length: 5\r\n\r\nup 7\n"; sleep 0.5'
search() {
  check "$1" HTTP_GET 'url {' 'path /' "regex \"$2\"" '}'
}
start_keepalived < <(search 81 'up [0-9]+'; search 82 'up [0-9]+'; search 83 'up [0-9]')
sleep 3
results 1
GUEST
)
expect "$seen" << 'SEEN'
port 81: down
port 82: up
port 83: up
SEEN
