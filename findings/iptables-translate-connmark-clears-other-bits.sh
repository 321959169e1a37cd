#!/usr/bin/env bash
# Version: iptables 1.8.11 (Debian's 1.8.11-2), nftables 1.1.3.
# Behaviour: `CONNMARK --restore-mark --mask` changes only the bits of the mask, as iptables-extensions(8) says. The rule that
#   iptables-translate makes of it clears all other bits of the packet's mark, such as those that select a firewall mark service.
# Guessed: both rules give the same mark.
# Seen: with packet mark 0x100, connection mark 0x2 and mask 0xff, iptables gives 0x102 and the translation 0x2.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie iptables=1.8.11-2 nftables=1.1.3-1

seen=$(namespace_run root << 'SCRIPT'
restore='-t mangle -A OUTPUT -j CONNMARK --restore-mark --mask 0xff'
prepare() {
  nft -f - << RULES || exit 77
flush ruleset
table ip probe {
  set marks { type mark; flags dynamic; }
  chain before { type filter hook output priority -160; meta mark set 0x100 ct mark set 0x2; }
  chain after { type filter hook output priority 0; udp dport 9 add @marks { meta mark }; }
}
RULES
}
measure() {
  echo > /dev/udp/127.0.0.1/9
  echo "$1: $(nft list set ip probe marks | grep -oE '0x[0-9a-f]+')"
}

prepare
iptables-nft $restore || exit 77
measure iptables

prepare
nft 'add table ip mangle; add chain ip mangle OUTPUT { type route hook output priority mangle; }'
iptables-translate $restore
eval "$(iptables-translate $restore)"
measure translation
SCRIPT
)
expect "$seen" << 'SEEN'
iptables: 0x00000102
nft 'add rule ip mangle OUTPUT counter meta mark set ct mark and 0xff'
translation: 0x00000002
SEEN
