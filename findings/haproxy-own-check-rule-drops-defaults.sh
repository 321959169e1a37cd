#!/usr/bin/env bash
# Version: HAProxy 3.0.11 (Debian 13).
# Behaviour: a backend with its own `option httpchk` or `http-check` rule inherits neither from `defaults`, without a warning.
#   If it has only `http-check expect`, its check sends no request and times out.
# Guessed: the request of `defaults` combines with the expectation of a backend, and the other way round.
# Seen: against a server that responds with 200, only the backend without rules gets the 401 of `defaults` as its expectation.
. "$(dirname "$0")/lib/debian.bash"
debian_install root trixie haproxy

cat > "$WORK/haproxy.cfg" << CONFIG
global
  log stdout format raw local0
defaults
  mode http
  log global
  timeout connect 1s
  timeout client 5s
  timeout server 5s
  option log-health-checks
  option httpchk GET /
  http-check expect status 401
frontend server
  bind $WORK/server.sock
  no log
  http-request return status 200
backend no-rule
  server a $WORK/server.sock check inter 1s
backend own-expect
  http-check expect status 200
  server a $WORK/server.sock check inter 1s
backend own-request
  option httpchk GET /health
  server a $WORK/server.sock check inter 1s
CONFIG
debian_run root haproxy -db -f "$WORK/haproxy.cfg" > "$WORK/log" 2> /dev/null &
sleep 4
pkill -P $!
seen=$(sed -nE 's/^Health check for server (\S+)\/a \w+, reason: ([^,]+).*/\1: \2/p' "$WORK/log" | sort -u)
expect "$seen" << 'SEEN'
no-rule: Layer7 wrong status
own-expect: Layer7 timeout
own-request: Layer7 check passed
SEEN
