#!/usr/bin/env bash
# Version: FRR 10.3 (Debian's 10.3-3+deb13u1), Linux 7.2.7.
# Behaviour: if a BGP session comes up before zebra, and bfdd then reaches zebra before bgpd does, the neighbour's `bfd` has no
#   effect. A failure of that neighbour is noticed only after the hold time.
# Guessed: bgpd registers its BFD sessions when it connects to zebra.
# Seen: the BFD session is up if zebra starts first. Otherwise bfdd never gets it, and bgpd shows its status as unknown.
. "$(dirname "$0")/lib/frr.bash"

seen=$(frr_run << 'GUEST'
start_session() {
  start_bgpd "$1" "$2" "bgp router-id 192.0.2.$2" "neighbor 192.0.2.$3 "{"remote-as $3",'timers connect 1'} "${@:4}"
}
attempt() {
  local order=$1 router=router-$1 director=director-$1
  ip netns add "$router"
  ip netns add "$director"
  ip -n "$router" link add wan up type veth peer name wan netns "$director"
  ip -n "$director" link set wan up
  ip -n "$router" address add 192.0.2.1/30 dev wan
  ip -n "$director" address add 192.0.2.2/30 dev wan
  start "$director" zebra
  sleep 1
  printf '%s\n' bfd 'peer 192.0.2.1' > bfd.conf
  start "$director" bfdd -f "$PWD/bfd.conf"
  start_session "$director" 2 1
  [[ $order == last ]] || { start "$router" zebra && sleep 1; }
  start "$router" bfdd
  start_session "$router" 1 2 'neighbor 192.0.2.2 bfd'
  for _ in {1..40}; do show "$router" bgpd 'bgp neighbors' | grep -q 'state = Established' && break || sleep 0.2; done
  if [[ $order == last ]]; then
    # Both daemons try to connect once a second, so chance would decide which is first.
    local bgpd=$!
    kill -STOP $bgpd
    start "$router" zebra
    sleep 3
    kill -CONT $bgpd
  fi
  sleep 10
  echo "zebra $order: BGP is $(show "$router" bgpd 'bgp neighbors' | grep -oP 'BGP state = \K\w+'),"\
    "BFD is $(show "$router" bgpd 'bgp neighbors' | grep -oP 'Status: \K\w+')"
}
attempt first
attempt last
GUEST
)
expect "$seen" << 'SEEN'
zebra first: BGP is Established, BFD is Up
zebra last: BGP is Established, BFD is Unknown
SEEN
