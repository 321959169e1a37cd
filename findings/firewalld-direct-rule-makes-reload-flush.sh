#!/usr/bin/env bash
# Version: firewalld 2.3.1 (Debian's 2.3.1-1+deb13u1), with the nftables backend.
# Behaviour: a reload deletes the iptables rules of other programs, such as the marks of an fwmark service, but only if firewalld
#   has a direct rule. That rule may be in another table.
# Guessed: with the nftables backend, a reload leaves iptables rules alone.
# Seen: a mark in mangle survives a reload, until a direct rule for VRRP is added to filter.
. "$(dirname "$0")/lib/firewalld.bash"

seen=$(namespace_run root << 'SCRIPT'
reload() {
  firewall-cmd --quiet --reload
  echo "marks $1 a direct rule: $(iptables -t mangle -S | grep -c MARK)"
}
iptables -t mangle -A PREROUTING -d 192.0.2.100 -j MARK --set-mark 1
reload without
firewall-cmd --quiet --direct --add-rule ipv4 filter INPUT 0 -p 112 -j ACCEPT
reload with
SCRIPT
)
expect "$seen" << 'SEEN'
marks without a direct rule: 1
marks with a direct rule: 0
SEEN
