#!/bin/bash
# Prints the state of a running DPVS, in sections as read-machine.sh does. See src/programs/dpvs/state.ts.
set -euf
pgrep -x dpvs > /dev/null || exit 0

section() {
  printf '\n@@ dpvs-%s\n' "$1"
  "${@:2}"
}

# The listing of all services has no protocols.
list_lips() {
  while read -r action protocol endpoint _; do
    [[ $action = -A && $protocol != -H ]] || continue
    ipvsadm -G "$protocol" "$endpoint" | awk -v service="$protocol $endpoint" '/^ / { print service, $1 }'
  done <<< "$rules"
}

list_vlans() {
  # A port that has never had a VLAN gives an error.
  for port in $ports; do dpip vlan show link "$port" 2>&1 || true; done
}

# Only the listing of one port has the order in which DPVS chooses a source address.
list_addresses() {
  for port in $ports; do dpip -s addr show dev "$port"; done
}

ports=$(dpip link show | awk -F ': ' '/^[0-9]/ { print $2 }')
rules=$(ipvsadm -Sn)
section rules echo "$rules"
section table ipvsadm -ln --thresholds
section lips list_lips
section denied ipvsadm -B
section allowed ipvsadm -W
section ipsets dpip ipset list
section links dpip link show
section vlans list_vlans
section tunnels dpip tunnel show
section addresses list_addresses
section routes dpip route show
dpip -6 route show
section neighbours dpip neigh show
