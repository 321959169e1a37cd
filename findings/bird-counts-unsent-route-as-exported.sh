#!/usr/bin/env bash
# Version: BIRD 2.17.6 (Debian's 2.17.6-0+deb13u1).
# Behaviour: a static route whose gateway is the eBGP neighbour itself is not sent to that neighbour. BIRD still counts the route as
#   exported, and `show route export` lists it. Only its log tells. With `next hop self`, the route is sent.
# Guessed: over eBGP, BIRD replaces the next hop with its own address; or else it does not count the route as exported.
# Seen: two routes are exported, and the neighbour gets only the one without a gateway.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie bird2=2.17.6-0+deb13u1 util-linux

seen=$(namespace_run root << 'SCRIPT'
unshare --net sleep 60 &
router=$!
in_router() { nsenter --target "$router" --net "$@"; }
has_own_network() { [[ $(readlink "/proc/$router/ns/net") != "$(readlink /proc/self/ns/net)" ]]; }
await has_own_network
ip link add up0 type veth peer name down0 netns "$router"
ip address add 192.0.2.1/24 dev up0
ip link set up0 up
in_router ip address add 192.0.2.2/24 dev down0
in_router ip link set down0 up

write_config() {
  local self=$1 peer=$2 routes=$3 options=$4
  cat > "$self.conf" << CONF
router id 192.0.2.$self;
log "$self.log" all;
protocol device {}
protocol static { ipv4; $routes }
protocol bgp uplink {
  local 192.0.2.$self as 6500$self;
  neighbor 192.0.2.$peer as 6500$peer;
  connect delay time 1;
  ipv4 { import all; export all; $options };
}
CONF
}
list_routes() { birdcl -s "$1.ctl" show route "${@:2}" | awk '/^198/ { print $1 }' | sort; }
has_route() { [[ -S 2.ctl && $(list_routes 2) == *"$1"* ]]; }

routes='route 198.51.100.1/32 via 192.0.2.2; route 198.51.100.2/32 blackhole;'
write_config 1 2 "$routes" ''
write_config 2 1 '' ''
bird -f -c 1.conf -s 1.ctl &
in_router bird -f -c 2.conf -s 2.ctl &
await has_route 198.51.100.2

birdcl -s 1.ctl show protocols all uplink | grep -oE '[0-9]+ exported'
echo exported: $(list_routes 1 export uplink)
echo received: $(list_routes 2)
grep -o 'Invalid NEXT_HOP.*' 1.log | sort -u

write_config 1 2 "$routes" 'next hop self;'
birdcl -s 1.ctl configure > /dev/null
await has_route 198.51.100.1
await has_route 198.51.100.2
echo received with next hop self: $(list_routes 2)
SCRIPT
)
expect "$seen" << 'SEEN'
2 exported
exported: 198.51.100.1/32 198.51.100.2/32
received: 198.51.100.2/32
Invalid NEXT_HOP attribute - neighbor address 192.0.2.2
received with next hop self: 198.51.100.1/32 198.51.100.2/32
SEEN
