#!/bin/sh
# Tests the netfilter features that custom firewalls and balancers need: marks, NAT (including IPVS traffic, if IPVS is
# available) and nftables.
set -eu
iptables -t mangle -A PREROUTING -d 127.0.0.3 -p tcp -m multiport --dports 1,2 -j MARK --set-mark 1
iptables -t mangle -D PREROUTING -d 127.0.0.3 -p tcp -m multiport --dports 1,2 -j MARK --set-mark 1
if [ -e /proc/net/ip_vs ]; then balanced='-m ipvs --vaddr 127.0.0.3/32 --vport 1'; else balanced=; fi
# shellcheck disable=SC2086 # word splitting is intended
iptables -t nat -A POSTROUTING $balanced -j MASQUERADE
# shellcheck disable=SC2086
iptables -t nat -D POSTROUTING $balanced -j MASQUERADE
nft add table inet probe
nft delete table inet probe
