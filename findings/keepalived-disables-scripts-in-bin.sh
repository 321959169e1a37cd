#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: where /bin is a symlink to /usr/bin, as on Debian 13, a tracked program that is named by its /bin path is disabled, even
#   without enable_script_security. The instance becomes master although its check would fail. keepalived.conf(5) says that symlinks in
#   a script's path are resolved.
# Guessed: /bin/false and /usr/bin/false are the same script.
# Seen: the first is disabled for a "wrong file type", and its instance becomes master; the second fails.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
readlink /bin
instance() {
  printf '%s\n' "vrrp_script $1 {" "script $2" '}'
  printf '%s\n' "vrrp_instance $1 {" 'interface lan' "virtual_router_id $3" 'virtual_ipaddress {' "192.0.2.$3" '}' 'track_script {' "$1" '}' '}'
}
start_keepalived << CONF
$(instance short /bin/false 1)
$(instance long /usr/bin/false 2)
CONF
until grep -q 'Entering MASTER' log; do sleep 0.2; done
grep -oE 'Wrong file type.*|Disabling track script \w+|VRRP_Script\(\w+\) \w+|\(\w+\) Entering MASTER' log | sort
GUEST
)
expect "$seen" << 'SEEN'
usr/bin
(short) Entering MASTER
Disabling track script short
VRRP_Script(long) failed
Wrong file type found in script path '/bin/false'.
SEEN
