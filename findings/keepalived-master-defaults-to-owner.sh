#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: an instance with `state MASTER` and no priority gets 255, the priority of the address owner, so it outranks any peer's 254.
#   RFC 5798, section 6.1, gives 100 as the default. keepalived.conf(5) describes `state` only as the initial state.
# Guessed: priority 100 in either state.
# Seen: 255 with state MASTER, 100 with state BACKUP. The configuration test prints nothing and passes.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
instance() {
  printf '%s\n' "vrrp_instance starts_$1 {" "state $1" 'interface lan' "virtual_router_id $2" 'virtual_ipaddress {' "192.0.2.$2" '}' '}'
}
start_keepalived << CONF
$(instance MASTER 1)
$(instance BACKUP 2)
CONF
until grep -q 'Entering MASTER' log; do sleep 0.2; done
dump keepalived 4 '^ VRRP Instance =|^ +Priority ='
keepalived --config-test --use-file "$PWD/keepalived.conf"
echo "configuration test: $?"
GUEST
)
expect "$seen" << 'SEEN'
VRRP Instance = starts_MASTER
Priority = 255
VRRP Instance = starts_BACKUP
Priority = 100
configuration test: 0
SEEN
