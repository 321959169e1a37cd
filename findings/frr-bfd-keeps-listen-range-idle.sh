#!/usr/bin/env bash
# Version: FRR 10.3 (Debian's 10.3-3+deb13u1), Linux 7.2.7.
# Behaviour: bgpd does not connect to a neighbour whose BFD session is down. A neighbour that accepts it with `bgp listen range`
#   runs BFD only while it has a connection, so their session does not return after an outage, unless an operator steps in.
# Guessed: BFD only ends sessions, and bgpd connects again after its ConnectRetry time (RFC 4271 §8.2.2).
# Seen: 20 s after the link has returned, the session without BFD is Established, and the one with BFD is Idle.
. "$(dirname "$0")/lib/debian.bash"
kernel_install kernel forky 7.2um1
guest_install root trixie frr=10.3-3+deb13u1 socat
echo 'frrvty:x:1:root' >> "$WORK/root/etc/group"

seen=$(guest_run kernel root << 'GUEST'
mkdir -p /var/lib/frr /var/tmp/frr
start() {
  local node=$1 daemon=$2
  mkdir -p "/run/frr/$node"
  ip netns exec "$node" "/usr/lib/frr/$daemon" -N "$node" -u root -g root -P 0 "${@:3}" > "$node.$daemon.log" 2>&1 &
  until [[ -S /run/frr/$node/$daemon.vty && -S /run/frr/$node/zserv.api ]]; do sleep 0.1; done
}
start_bgp() {
  start "$1" zebra
  start "$1" bfdd
  printf '%s\n' 'frr defaults datacenter' "router bgp $2" "bgp router-id 10.0.0.$2" "${@:3}" > "$1.conf"
  start "$1" bgpd -f "$PWD/$1.conf"
}
ask() { printf 'enable\0show %s\0' "$2" | socat -t 1 - "UNIX-CONNECT:/run/frr/router/$1.vty,shut-none" | tr -d '\0'; }
get_state() { ask bgpd "bgp neighbors 10.1.$1.2" | grep -oP 'BGP state = \K\w+'; }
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
for _ in {1..30}; do ask bfdd 'bfd peers' | grep -q 'Status: up' && break || sleep 0.5; done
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
