#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: a tracked script's `timeout` defaults to its `interval`. A run that times out is still there when the next is due, so
#   keepalived skips that one. A script that waits for an unresponsive program runs half as often, and `fall` takes nearly twice as long.
# Guessed: with `interval 2` and `fall 3`, the runs start 2 s apart, and the script has failed 6 s after the first.
# Seen: the runs start 4 s apart, and it has failed after 10 s.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
printf '#!/bin/sh\n[ -e /run/slow ] || exit 0\ndate +%%s.%%N >> /run/starts\nsleep 5\n' > /run/check.sh
chmod 755 /run/check.sh
start_keepalived << CONF
vrrp_script check {
  script /run/check.sh
  interval 2
  fall 3
}
vrrp_instance web {
  interface lan
  virtual_router_id 1
  virtual_ipaddress {
    192.0.2.1
  }
  track_script {
    check
  }
}
CONF
until grep -q 'Script(check) succeeded' log; do sleep 0.2; done
touch /run/slow
until grep -q 'Script(check) timed_out' log; do sleep 0.1; done
date +%s.%N >> /run/starts
awk 'NR == 1 { first = $1 } { printf "%s after %.0f s\n", NR < 4 ? "run" : "failed", $1 - first }' /run/starts
GUEST
)
expect "$seen" << 'SEEN'
run after 0 s
run after 4 s
run after 8 s
failed after 10 s
SEEN
