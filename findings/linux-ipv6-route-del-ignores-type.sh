#!/usr/bin/env bash
# Version: Linux 7.2.7, iproute2 6.15.0.
# Behaviour: for IPv6, `ip route del blackhole PREFIX` ignores the type and deletes the route with the lowest metric. A script
#   that withdraws a VIP in this way can delete the route learned from another director instead, and still exit with 0.
# Guessed: only the blackhole route is deleted, as for IPv4. ip-route(8) says that the given attributes must match.
# Seen: the IPv6 blackhole route stays, and the unicast route is gone.
. "$(dirname "$0")/lib/debian.bash"
kernel_install kernel forky 7.2um1
guest_install root trixie iproute2=6.15.0-1

seen=$(guest_run kernel root << 'GUEST'
ip link add lan type dummy
ip link set lan up
for vip in 198.51.100.7 2001:db8:7::7; do
  ip route add "$vip" dev lan metric 20
  ip route add blackhole "$vip" metric 1024
  ip route del blackhole "$vip"
  echo "exit code $?, left: $(ip route show table all | grep -F "$vip" | cut -d ' ' -f 1-2)"
done
GUEST
)
expect "$seen" << 'SEEN'
exit code 0, left: 198.51.100.7 dev
exit code 0, left: blackhole 2001:db8:7::7
SEEN
