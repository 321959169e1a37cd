#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: `retry 0` works inside a checker, but is refused in a virtual_server or real_server block, and the checker keeps its default.
#   keepalived.conf(5) describes one keyword for all three places, with the outer values as defaults for the inner ones.
# Guessed: 0 is inherited like any other count.
# Seen: retries of 0 (set in the checker), 1 (0 in real_server), 1 (0 in virtual_server) and 2 (2 in virtual_server).
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
service() {
  printf '%s\n' "virtual_server 198.51.100.1 $1 {" 'protocol TCP' 'lvs_sched rr' 'lvs_method NAT' 'inhibit_on_failure' "$2" \
    'real_server 192.0.2.1 80 {' "$3" 'TCP_CHECK {' "$4" '}' '}' '}'
}
start_keepalived << CONF
$(service 80 '' '' 'retry 0')
$(service 81 '' 'retry 0' '')
$(service 82 'retry 0' '' '')
$(service 83 'retry 2' '' '')
CONF
await_servers 4
dump keepalived_check 4 'Retries ='
grep -o 'retry value.*' log
GUEST
)
expect "$seen" << 'SEEN'
Retries = 0
Retries = 1
Retries = 1
Retries = 2
retry value invalid - 0
retry value invalid - 0
SEEN
