#!/usr/bin/env bash
# Version: FRR 10.3 (Debian's 10.3-3+deb13u1), Linux 7.2.7.
# Behaviour: bgpd does not connect to a neighbour whose BFD session is down. A neighbour that accepts it with `bgp listen range`
#   runs BFD only while it has a connection, so their session does not return after an outage, unless an operator steps in.
# Guessed: BFD only ends sessions, and bgpd connects again after its ConnectRetry time (RFC 4271 §8.2.2).
# Seen: 20 s after the link has returned, the session without BFD is Established, and the one with BFD is Idle.
. "$(dirname "$0")/lib/frr.bash"

seen=$(frr_run << 'GUEST'
PROFILE=datacenter
start_bgp() {
  start "$1" zebra
  start "$1" bfdd
  start_bgpd "$1" "$2" "bgp router-id 10.0.0.$2" "${@:3}"
}
get_state() { show router bgpd "bgp neighbors 10.1.$1.2" | grep -oP 'BGP state = \K\w+'; }
report() { echo "$1: $(get_state 1) without BFD, $(get_state 2) with BFD"; }

ip netns add router
for n in 1 2; do
  ip netns add lb$n
  ip -n router link add link$n up type veth peer name wan netns lb$n
  ip -n lb$n link set wan up
  ip -n router address add 10.1.$n.1/24 dev link$n
  ip -n lb$n address add 10.1.$n.2/24 dev wan
done
listen=('neighbor TOR peer-group' 'neighbor TOR remote-as 9' 'bgp listen range 10.1.0.0/16 peer-group TOR')
start_bgp lb1 1 "${listen[@]}"
start_bgp lb2 2 "${listen[@]}" 'neighbor TOR bfd'
start_bgp router 9 'neighbor 10.1.'{1,2}'.2 remote-as external' 'neighbor 10.1.'{1,2}'.2 timers connect 1' 'neighbor 10.1.2.2 bfd'
for _ in {1..30}; do show router bfdd 'bfd peers' | grep -q 'Status: up' && break || sleep 0.5; done
sleep 3
report before

# Without its address, a director is silent, and the link keeps its carrier.
for n in 1 2; do ip -n lb$n address del 10.1.$n.2/24 dev wan; done
sleep 12
for n in 1 2; do ip -n lb$n address add 10.1.$n.2/24 dev wan; done
sleep 20
report after
GUEST
)
expect "$seen" << 'SEEN'
before: Established without BFD, Established with BFD
after: Established without BFD, Idle with BFD
SEEN
