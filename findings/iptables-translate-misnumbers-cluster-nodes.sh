#!/usr/bin/env bash
# Version: iptables 1.8.11 (Debian's 1.8.11-2), nftables 1.1.3.
# Behaviour: the `cluster` match numbers its nodes from 1. iptables-translate compares that number with a hash that counts from 0.
#   After the translation, nft rejects the rule of the last node, and no rule matches the clients whose hash is 0.
# Guessed: the translated rules of all nodes together match every client once.
# Seen: of a pair, nft accepts only the rule of node 1. iptables-translate refuses a node 0.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie iptables=1.8.11-2 nftables=1.1.3-1

seen=$(namespace_run root << 'SCRIPT'
nft 'add table ip mangle; add chain ip mangle PREROUTING { type filter hook prerouting priority mangle; }' || exit 77
rule() { echo "-t mangle -A PREROUTING -m cluster --cluster-total-nodes 2 --cluster-local-node $1 --cluster-hash-seed 1"; }

for node in 1 2; do
  translation=$(iptables-translate $(rule $node))
  echo "node $node: $(grep -o 'jhash.* eq [0-9]*' <<< "$translation")"
  echo "  nft: $(eval "$translation" 2>&1 | grep -m 1 Error || echo accepted)"
done
iptables-translate $(rule 0) 2>&1 | grep -o 'cluster: .*'
SCRIPT
)
expect "$seen" << 'SEEN'
node 1: jhash ct original saddr mod 2 seed 0x00000001 eq 1
  nft: accepted
node 2: jhash ct original saddr mod 2 seed 0x00000001 eq 2
  nft: Error: Value 2 exceeds valid range 0-1
cluster: bad value for option "--cluster-local-node", or out of range (1-32).
SEEN
