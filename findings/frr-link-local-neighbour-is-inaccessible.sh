#!/usr/bin/env bash
# Version: FRR 10.3 (Debian's 10.3-3+deb13u1), Linux 7.2.7.
# Behaviour: bgpd does not use the routes of a neighbour that is named by its link-local address, with `neighbor ADDRESS interface NAME`.
# Guessed: such a session works like one with `neighbor NAME interface`.
# Seen: the session is established and the router has the path, but its next hop is "inaccessible" and not in the kernel.
. "$(dirname "$0")/lib/unnumbered.bash"

seen=$(unnumbered_run << 'GUEST'
for node in peer lb3; do
  ip netns add $node
  ip -n $node link set lo up
done
ip -n peer link add link3 type veth peer name wan netns lb3
ip -n peer link set link3 addrgenmode none up
ip -n lb3 link set wan addrgenmode none up
ip -n peer address add fe80::1/64 dev link3 nodad
ip -n lb3 address add fe80::2/64 dev wan nodad
ip -n lb3 address add $VIP/32 dev lo
start_bgp peer 8 'neighbor fe80::2 remote-as 3' 'neighbor fe80::2 '{'interface link3','capability extended-nexthop',passive}
start_bgp lb3 3 'neighbor fe80::1 remote-as 8' 'neighbor fe80::1 '{'interface wan','capability extended-nexthop'} \
  'address-family ipv4 unicast' "network $VIP/32"
sleep 20
paths=$(show peer bgpd "ip bgp $VIP/32")
echo "bgpd has $(grep -oP 'Paths: \(\K\d+' <<< "$paths"), $(grep -o -m 1 inaccessible <<< "$paths" || echo accessible)"
echo "the kernel has [$(ip -n peer route show $VIP | grep -oP 'dev \K\S+')]"
GUEST
)
expect "$seen" << 'SEEN'
bgpd has 1, inaccessible
the kernel has []
SEEN
