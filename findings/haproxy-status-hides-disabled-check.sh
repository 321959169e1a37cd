#!/usr/bin/env bash
# Version: HAProxy 3.0.11 (Debian's 3.0.11-1+deb13u4).
# Behaviour: after `disable health`, `show stat` gives a server the status "no check" only if it was up. One that was down keeps
#   the status DOWN, as if a check could still restore it. Only the empty check columns, such as check_rise, tell them apart.
# Guessed: every server whose check is disabled has the status "no check".
# Seen: the status and check_rise of three servers, of which the first two have their check disabled.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie haproxy=3.0.11-1+deb13u4 socat

seen=$(namespace_run root << 'SCRIPT'
start_haproxy << CONF
frontend server
  mode http
  bind :81
listen app
  bind :80
  server was-up 127.0.0.1:81 check inter 100
  server was-down 127.0.0.1:82 check inter 100
  server checked 127.0.0.1:82 check inter 100
CONF
has_settled() { [ "$(haproxy_api 'show stat -1 4 -1' | grep -cE ',(UP|DOWN),.*L4(OK|CON)')" = 3 ]; }
await has_settled
haproxy_api 'disable health app/was-up; disable health app/was-down' > /dev/null
haproxy_api 'show stat -1 4 -1' | grep . | cut -d , -f 2,18,68
SCRIPT
)
expect "$seen" << 'SEEN'
svname,status,check_rise
was-up,no check,
was-down,DOWN,
checked,DOWN,2
SEEN
