#!/usr/bin/env bash
# Version: FRR 10.3 (Debian's 10.3-3+deb13u1), Linux 7.2.7.
# Behaviour: when the global IPv6 address of an unnumbered link is removed, bgpd announces its IPv4 routes again with its router ID as
#   an IPv4-mapped next hop. The neighbour has no route to that, and stops using them, although the session stays up.
# Guessed: the routes keep their link-local next hop, as before the address was added.
# Seen: the router has both paths, but that of lb1 is "inaccessible" and not in the kernel.
. "$(dirname "$0")/lib/unnumbered.bash"

seen=$(unnumbered_run << 'GUEST'
ip -n lb1 address add 2001:db8::7/128 dev wan nodad
sleep 4
report 'with the address'
ip -n lb1 address del 2001:db8::7/128 dev wan
sleep 20
report 'without it'
show router bgpd "ip bgp $VIP/32" | grep inaccessible | grep -o '::ffff:[0-9.]*'
GUEST
)
expect "$seen" << 'SEEN'
with the address: bgpd has 2, the kernel has [link1 link2]
without it: bgpd has 2, the kernel has [link2]
::ffff:10.0.0.1
SEEN
