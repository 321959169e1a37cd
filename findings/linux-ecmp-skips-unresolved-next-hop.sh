#!/usr/bin/env bash
# Version: Linux 7.2.7, iproute2 6.15.0.
# Behaviour: a route over a next-hop group, as FRR installs it, skips a next hop while its neighbour is being resolved, even with
#   net.ipv4.fib_multipath_use_neigh=0. Flushing a router's neighbour cache can thus move connections to another director.
# Guessed: as for a multipath route without a group, neighbour states count only if that sysctl is 1.
# Seen: with an incomplete entry for one gateway, the plain route still uses both gateways, and the group uses one.
. "$(dirname "$0")/lib/debian.bash"
kernel_install kernel forky 7.2um1
guest_install root trixie iproute2=6.15.0-1

seen=$(guest_run kernel root << 'GUEST'
ip link add lan type veth peer name peer
ip link set lan up
ip link set peer up
ip addr add 192.0.2.254/24 dev lan
echo 0 > /proc/sys/net/ipv4/fib_multipath_use_neigh
ip nexthop add id 1 via 192.0.2.1 dev lan
ip nexthop add id 2 via 192.0.2.2 dev lan
ip nexthop add id 3 group 1/2
ip route add 198.51.100.0/24 nhid 3
ip route add 203.0.113.0/24 nexthop via 192.0.2.1 nexthop via 192.0.2.2
gateways() { for host in $(seq 40); do ip route get "$1.$host"; done | awk '/via/ { print $3 }' | sort -u | paste -sd ' '; }
echo "group, before: $(gateways 198.51.100)"
ip neigh add 192.0.2.1 dev lan nud incomplete
echo "group: $(gateways 198.51.100)"
echo "plain: $(gateways 203.0.113)"
GUEST
)
expect "$seen" << 'SEEN'
group, before: 192.0.2.1 192.0.2.2
group: 192.0.2.2
plain: 192.0.2.1 192.0.2.2
SEEN
