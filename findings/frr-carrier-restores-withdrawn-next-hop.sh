#!/usr/bin/env bash
# Version: FRR 10.3 (Debian's 10.3-3+deb13u1), Linux 7.2.7.
# Behaviour: when the link to one of two ECMP neighbours loses carrier and gets it back, zebra makes that neighbour a next hop
#   again at once, although it has no BGP session and bgpd has no path through it.
# Guessed: the next hop returns only after the neighbour has announced the route again.
# Seen: with the neighbour's bgpd stopped for good, the kernel's route has both next hops again after the link returns.
. "$(dirname "$0")/lib/frr.bash"

seen=$(frr_run << 'GUEST'
start_bgp() {
  start "$1" zebra
  start_bgpd "$1" "$2" "bgp router-id $3" 'no bgp ebgp-requires-policy' 'no bgp network import-check' "${@:4}"
}
list_next_hops() { ip -n router route show 198.51.100.7 | grep -oP 'via \K\S+' | sort | paste -sd ' '; }
report() { echo "$1: bgpd has $(show router bgpd 'ip bgp 198.51.100.7/32' | grep -oP 'Paths: \(\K\d+'), the kernel has $(list_next_hops)"; }
ip netns add router
for n in 1 2; do
  ip netns add lb$n
  ip -n router link add link$n up type veth peer name wan netns lb$n
  ip -n lb$n link set wan up
  ip -n router address add 10.0.$n.1/30 dev link$n
  ip -n lb$n address add 10.0.$n.2/30 dev wan
  start_bgp lb$n 2 10.0.$n.2 "neighbor 10.0.$n.1 remote-as 1" 'address-family ipv4 unicast' 'network 198.51.100.7/32'
  bgpd[n]=$!
  disown
done
start_bgp router 1 10.0.1.1 'neighbor 10.0.1.2 remote-as 2' 'neighbor 10.0.2.2 remote-as 2'
for _ in {1..100}; do [[ $(list_next_hops) == *' '* ]] && break || sleep 0.2; done
report 'at first'
ip -n lb1 link set wan down
kill -KILL "${bgpd[1]}"
sleep 3
report 'without carrier'
ip -n lb1 link set wan up
sleep 10
report 'with carrier'
GUEST
)
expect "$seen" << 'SEEN'
at first: bgpd has 2, the kernel has 10.0.1.2 10.0.2.2
without carrier: bgpd has 1, the kernel has 10.0.2.2
with carrier: bgpd has 1, the kernel has 10.0.1.2 10.0.2.2
SEEN
