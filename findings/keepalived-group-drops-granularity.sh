#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: persistence_granularity does not reach the kernel if the virtual server uses a virtual_server_group. The configuration test
#   passes, and keepalived's dump shows the mask. keepalived.conf(5) lists the keyword for all three forms of virtual_server.
# Guessed: a group of one address gives the same service as that address.
# Seen: the services of the groups (addresses ending in 2) have no -M, in IPv4 and IPv6.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
service() {
  printf '%s\n' "virtual_server $1 {" 'protocol TCP' 'lvs_sched rr' 'lvs_method DR' \
    'persistence_timeout 60' "persistence_granularity $2" "real_server $3 80 {" '}' '}'
}
start_keepalived << CONF
virtual_server_group four {
  198.51.100.2 80
}
virtual_server_group six {
  2001:db8:1::2 80
}
$(service '198.51.100.1 80' 255.255.255.0 192.0.2.1)
$(service 'group four' 255.255.255.0 192.0.2.1)
$(service '2001:db8:1::1 80' 64 2001:db8::1)
$(service 'group six' 64 2001:db8::1)
CONF
await_servers 4
ipvsadm-save -n | grep '^-A'
dump keepalived_check 4 granularity
keepalived --config-test --use-file "$PWD/keepalived.conf"
echo "configuration test: $?"
GUEST
)
expect "$seen" << 'SEEN'
-A -t 198.51.100.1:80 -s rr -p 60 -M 255.255.255.0
-A -t 198.51.100.2:80 -s rr -p 60
-A -t [2001:db8:1::1]:80 -s rr -p 60 -M 64
-A -t [2001:db8:1::2]:80 -s rr -p 60
persistence granularity = 255.255.255.0
persistence granularity = 255.255.255.0
persistence granularity = 64
persistence granularity = 64
configuration test: 0
SEEN
