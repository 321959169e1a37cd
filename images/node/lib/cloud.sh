#!/bin/sh
# Keeps the floating addresses of cloud segments. Runs in the fabric.
#
#   cloud.sh configure TARGETS SEGMENT... < RULES   load the nftables rules and start the API. Addresses keep their owners
#   cloud.sh assign|show ADDRESS MAC                answer a request of the interface with this MAC address
#   cloud.sh list                                   print for each address: ADDRESS OWNER NEXT_OWNER...
#
# TARGETS has a line for each node that can have an address, the initial owner first: ADDRESS NODE MAC MAP DELAY_SECONDS
set -eu
# Must match src/floating-ip/floating-ip.c, and differ from the addresses in boot.sh.
api_mac=02:fc:00:00:00:01

# owners/ADDRESS has the owner on its first line, followed by the nodes to which the address is yet to move.
[ -d /lab/cloud/owners ] || mkdir -p /lab/cloud/owners
cd /lab/cloud
[ "$1" != move ] || sleep "$3"
exec 9> lock
flock 9

# find_target ADDRESS NODE|MAC: sets node, mac, map and delay_seconds.
find_target() {
  while read -r target node mac map delay_seconds; do
    case "$1 $2" in "$target $node" | "$target $mac") return 0 ;; esac
  done < targets
  return 1
}

find_owner() {
  [ -e "owners/$1" ] && read -r owner < "owners/$1" && find_target "$1" "$owner"
}

configure() {
  printf '%s\n' "$1" > targets
  shift
  for file in owners/*; do find_owner "${file#*/}" || rm -f "$file"; done
  cat > rules
  while read -r address first _; do
    [ -n "$address" ] || continue
    [ -e "owners/$address" ] || echo "$first" > "owners/$address"
    find_owner "$address"
    [ "$node" != "$first" ] || echo "add element bridge cloud $map { $address : $mac }"
  done < targets >> rules
  nft -f rules
  for path in /sys/class/net/*~ap; do [ ! -e "$path" ] || ip link del "${path##*/}"; done
  for segment; do
    ip link add "$segment~ap" type veth peer name "$segment~a" address "$api_mac"
    for link in "$segment~ap" "$segment~a"; do ip link set "$link" addrgenmode none arp off up; done
    # A new lab has no bridges yet. It attaches the port along with those of the nodes.
    [ ! -e "/sys/class/net/$segment" ] || ip link set "$segment~ap" master "$segment"
  done
  setsid -f flock -n api.lock floating-ip serve "$0" < /dev/null > /dev/null 2>&1 9>&-
}

command=$1
shift
case $command in
  configure) configure "$@" ;;
  assign | show)
    find_owner "$1" || {
      echo "floating-ip: $1 is not a floating address; expected a VIP or a VRRP address of a cloud segment"
      exit 1
    }
    # The client sends its request on every interface.
    find_target "$1" "$2" || exit 1
    [ "$command" = assign ] || exec echo "$owner"
    if [ "$(tail -n 1 "owners/$1")" != "$node" ]; then
      echo "$node" >> "owners/$1"
      "$0" move "$1" "$delay_seconds" > /dev/null 9>&- &
    fi
    echo "assigning $1 to $node"
    ;;
  move)
    sed -i '1{$!d}' "owners/$1"
    find_owner "$1"
    nft "delete element bridge cloud $map { $1 }; add element bridge cloud $map { $1 : $mac }"
    ;;
  list)
    for file in owners/*; do
      printf %s "${file#*/}"
      while read -r node; do printf ' %s' "$node"; done < "$file"
      echo
    done
    ;;
esac
