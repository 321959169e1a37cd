#!/bin/sh
# Usage: probe-neighbours.sh COUNT [ADDRESS DEVICE]...
# Sends COUNT ARP requests or neighbour solicitations for each address, in parallel. The image has no NDP tool, so for
# IPv6 it flushes the cache entry and lets the kernel resolve it again.
set -eu
count=$1
shift

solicit() {
  case $1 in
    *:*)
      ip neigh flush to "$1" dev "$2"
      ping -q -c 1 -W 1 -I "$2" "$1"
      ;;
    *) arping -q -b -c 1 -w 1 -I "$2" "$1" ;;
  esac
}

while [ $# -gt 0 ]; do
  (for _ in $(seq "$count"); do solicit "$1" "$2" || break; done) > /dev/null 2>&1 &
  shift 2
done
wait
