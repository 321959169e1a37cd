#!/usr/bin/env bash
# Version: nftables 1.1.3 (Debian's 1.1.3-1), on the machine's kernel; seen on Linux 7.3.0.
# Behaviour: `jhash` without `seed` gets a random seed whenever the rule is loaded, and `nft list ruleset` does not show it. A reload
#   of the same file therefore sends clients to other servers. nft(8) calls the seed optional and names no default.
# Guessed: an omitted seed is 0.
# Seen: two loads have the same listing and split 64 addresses differently. With `seed 0`, they split them alike.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie nftables=1.1.3-1

seen=$(namespace_run root << 'SCRIPT'
nft add table ip probe || exit 77
load() {
  nft -f - << RULES || exit
flush ruleset
table ip lb {
  set first { type ipv4_addr; flags dynamic; }
  chain output { type filter hook output priority 0; udp dport 9 jhash ip daddr mod 2 $1 == 0 add @first { ip daddr }; }
}
RULES
  nft list ruleset > "listing$2"
  for i in {1..64}; do echo > "/dev/udp/127.0.1.$i/9"; done
  nft list set ip lb first | grep -oE '127[0-9.]+' | sort > "split$2"
}
compare() { [[ -s ${1}1 && $(< "${1}1") == "$(< "${1}2")" ]] && echo "same $1" || echo "different $1"; }

for seed in '' 'seed 0'; do
  load "$seed" 1
  load "$seed" 2
  echo "${seed:-no seed}: $(compare listing), $(compare split)"
done
SCRIPT
)
expect "$seen" << 'SEEN'
no seed: same listing, different split
seed 0: same listing, same split
SEEN
