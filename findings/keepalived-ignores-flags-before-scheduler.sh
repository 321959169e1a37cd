#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: sh-port, sh-fallback, mh-port and mh-fallback are ignored above the lvs_sched line. The log then says that each of them
#   only applies to sh, whichever scheduler the service has. keepalived.conf(5) requires no order.
# Guessed: the order does not matter, as for an lvs_method below the real servers.
# Seen: ports 80 and 82 (scheduler first) have both flags; ports 81 and 83 (flags first) have none.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
service() {
  printf '%s\n' "virtual_server 198.51.100.1 $1 {" 'protocol TCP' 'lvs_method NAT' "${@:2}" 'real_server 192.0.2.1 80 {' '}' '}'
}
start_keepalived << CONF
$(service 80 'lvs_sched sh' sh-port sh-fallback)
$(service 81 sh-port sh-fallback 'lvs_sched sh')
$(service 82 'lvs_sched mh' mh-port mh-fallback)
$(service 83 mh-port mh-fallback 'lvs_sched mh')
CONF
await_servers 4
ipvsadm-save -n | grep '^-A'
grep -o '[sm]h-.* only applies.*' log
GUEST
)
expect "$seen" << 'SEEN'
-A -t 198.51.100.1:80 -s sh -b sh-fallback,sh-port
-A -t 198.51.100.1:81 -s sh
-A -t 198.51.100.1:82 -s mh -b mh-fallback,mh-port
-A -t 198.51.100.1:83 -s mh
sh-port only applies to sh scheduler - ignoring
sh-fallback only applies to sh scheduler - ignoring
mh-port only applies to sh scheduler - ignoring
mh-fallback only applies to sh scheduler - ignoring
SEEN
