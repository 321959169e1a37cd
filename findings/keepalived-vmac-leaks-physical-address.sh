#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: with use_vmac, keepalived sets arp_ignore and arp_filter on the physical interface, but not arp_announce. When the master
#   must resolve a neighbour to reply from the VIP, its ARP request pairs the VIP with the physical MAC address, and the neighbour
#   stops using the virtual one.
# Guessed: neighbours only ever learn the virtual MAC address for the VIP (RFC 5798 §8.1.2).
# Seen: one reset from the VIP changes the neighbour's entry. With arp_announce 2, it stays.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
ip netns add client
ip link add front address 02:00:00:00:00:01 type veth peer name eth0 netns client
ip link set front up
ip address add 203.0.113.1/24 dev front
ip -n client link set eth0 up
ip -n client address add 203.0.113.9/24 dev eth0
start_keepalived << CONF
vrrp_instance V {
  interface front
  virtual_router_id 51
  use_vmac
  vmac_xmit_base
  garp_master_delay 0
  virtual_ipaddress {
    203.0.113.100/24
  }
}
CONF
until grep -q 'Entering MASTER' log; do sleep 0.2; done
for value in "$(cat /proc/sys/net/ipv4/conf/front/arp_announce)" 2; do
  echo "$value" > /proc/sys/net/ipv4/conf/front/arp_announce
  ip neighbour flush all
  ip -n client neighbour replace 203.0.113.100 lladdr 00:00:5e:00:01:33 dev eth0 nud reachable
  sleep 2 # outlasts locktime (arp(7))
  ip netns exec client socat - TCP:203.0.113.100:80,connect-timeout=2 < /dev/null 2> /dev/null
  echo "arp_announce $value: $(ip -n client neighbour show 203.0.113.100 | cut -d ' ' -f 5)"
done
GUEST
)
expect "$seen" << 'SEEN'
arp_announce 0: 02:00:00:00:00:01
arp_announce 2: 00:00:5e:00:01:33
SEEN
