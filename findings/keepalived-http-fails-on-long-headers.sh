#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: HTTP_GET fails if the headers of a response exceed about 4 kB. keepalived.conf(5) mentions no limit.
# Guessed: only the status code matters.
# Seen: a 200 response with a Content-Security-Policy of 3,900 bytes passes, and one with 4,200 bytes fails.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
for size in 3900 4200; do
  policy=$(seq -f ' https://cdn%03g.test' $((size / 20)) | tr -d '\n')
  serve TCP-LISTEN:$size <<< "printf 'HTTP/1.0 200 OK\r\nContent-Security-Policy: img-src$policy\r\n\r\nok'; sleep 0.5"
done
start_keepalived < <(for port in 3900 4200; do check $port HTTP_GET 'url {' 'path /' '}'; done)
sleep 3
results 1
GUEST
)
expect "$seen" << 'SEEN'
port 3900: up
port 4200: down
SEEN
