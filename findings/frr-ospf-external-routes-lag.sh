#!/usr/bin/env bash
# Version: FRR 10.3 (Debian's 10.3-3+deb13u1), Linux 7.2.7.
# Behaviour: when a neighbour dies, ospfd removes the routes that it redistributed one second later than its other routes,
#   whatever `timers throttle spf` says. RFC 2328 §16 makes external routes one step of the same calculation.
# Guessed: with an SPF delay of 0, both routes go together.
# Seen: the external route stays for one more second.
. "$(dirname "$0")/lib/debian.bash"
kernel_install kernel forky 7.2um1
guest_install root trixie frr=10.3-3+deb13u1
echo 'frrvty:x:1:root' >> "$WORK/root/etc/group"

seen=$(guest_run kernel root << 'GUEST'
ip netns add router
ip netns add director
ip -n router link add wan type veth peer name wan netns director
mkdir -p /var/lib/frr /var/tmp/frr

start_ospf() {
  local node=$1 address=$2
  ip -n "$node" link set lo up
  ip -n "$node" link set wan up
  ip -n "$node" address add "$address/30" dev wan
  cat > "$node.conf" << CONF
interface wan
 ip ospf network point-to-point
 ip ospf hello-interval 1
 ip ospf dead-interval 8
router ospf
 ospf router-id $address
 timers throttle spf 0 50 50
 timers throttle lsa all 50
 timers lsa min-arrival 0
 network 192.0.2.0/24 area 0
 redistribute kernel
CONF
  mkdir -p "/run/frr/$node"
  ip netns exec "$node" /usr/lib/frr/zebra -N "$node" -u root -g root -P 0 > /dev/null 2>&1 &
  until [[ -S /run/frr/$node/zserv.api ]]; do sleep 0.2; done
  ip netns exec "$node" /usr/lib/frr/ospfd -N "$node" -u root -g root -P 0 -f "$PWD/$node.conf" > /dev/null 2>&1 &
}
start_ospf router 192.0.2.1
start_ospf director 192.0.2.2
director=$!
ip -n director address add 192.0.2.100/32 dev lo
ip -n director route add blackhole 198.51.100.1
until (($(ip -n router route show proto ospf | wc -l) == 2)); do sleep 0.5; done
sleep 3

exec 3< <(ip -n router monitor route)
kill -STOP $director
declare -A removedUs
while ((${#removedUs[@]} < 2)) && read -r event prefix _ <&3; do
  if [[ $event == Deleted ]]; then removedUs[$prefix]=${EPOCHREALTIME/./}; fi
done
echo "external route removed $(((${removedUs[198.51.100.1]} - ${removedUs[192.0.2.100]} + 500000) / 1000000)) s after the internal one"
GUEST
)
expect "$seen" << 'SEEN'
external route removed 1 s after the internal one
SEEN
