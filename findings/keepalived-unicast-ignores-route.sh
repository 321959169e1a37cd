#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), on the machine's kernel; seen on Linux 7.3.0.
# Behaviour: unicast adverts leave on the instance's `interface`, even if unicast_src_ip and the peer are on a heartbeat link.
#   A Linux peer answers ARP for that address on any link, so the pair works and nothing shows that the link is unused.
# Guessed: unicast adverts follow the route to the peer.
# Seen: they do so only if the instance has no `interface`.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie keepalived=1:2.3.3-1

seen=$(namespace_run root << 'SCRIPT'
for link in lan heartbeat; do
  ip link add name $link up type veth peer name $link-end || exit 77
  ip link set dev $link-end up
done
ip address add 192.0.2.1/24 dev lan
ip address add 198.51.100.1/24 dev heartbeat
find_link() { ip neigh show to "$1" | grep -o 'dev [a-z]*'; }
try() {
  printf '%s\n' 'vrrp_instance VI {' "$2" 'virtual_router_id 1' 'unicast_src_ip 198.51.100.1' 'unicast_peer {' "$1" '}' \
    'virtual_ipaddress {' '192.0.2.100 dev lan' '}' '}' > keepalived.conf
  keepalived --dont-fork --vrrp --use-file /tmp/keepalived.conf &> log &
  echo "${2:-no interface}: the peer is resolved on $(await find_link "$1")"
  kill $!
  wait
}
try 198.51.100.2 'interface lan'
try 198.51.100.3 ''
SCRIPT
)
expect "$seen" << 'SEEN'
interface lan: the peer is resolved on dev lan
no interface: the peer is resolved on dev heartbeat
SEEN
