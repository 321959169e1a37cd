#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: a tracked script without a `#!` line counts as successful whatever it would return, although a shell runs the same file.
#   keepalived.conf(5) does not require that line. The instance becomes master, and the tracker can never fail.
# Guessed: the script runs with /bin/sh and fails, or it fails because it cannot be executed.
# Seen: of two scripts that only `exit 1`, the one with `#!` fails and the one without succeeds.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
printf '#!/bin/sh\nexit 1\n' > /run/with.sh
printf 'exit 1\n' > /run/without.sh
chmod 755 /run/with.sh /run/without.sh
/run/without.sh || echo "from a shell: $?"
instance() {
  printf '%s\n' "vrrp_script $1 {" "script /run/$1.sh" '}'
  printf '%s\n' "vrrp_instance $1 {" 'interface lan' "virtual_router_id $2" 'virtual_ipaddress {' "192.0.2.$2" '}' 'track_script {' "$1" '}' '}'
}
start_keepalived << CONF
$(instance with 1)
$(instance without 2)
CONF
until grep -q 'Entering MASTER' log; do sleep 0.2; done
grep -oE 'VRRP_Script\(\w+\) (succeeded|failed)|\(\w+\) Entering MASTER' log | sort
GUEST
)
expect "$seen" << 'SEEN'
from a shell: 1
(without) Entering MASTER
VRRP_Script(with) failed
VRRP_Script(without) succeeded
SEEN
