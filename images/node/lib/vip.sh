#!/bin/sh
# Usage: vip.sh delete|restore ADDRESS
# Deletes an address, or adds it again as it was. If several devices have it, the last one is used, since lo is first.
set -eu
saved=/run/deleted-vip-$2

describe() {
  ip -oneline address show to "$1" | awk '{
    args = $4 " dev " $2 ($3 == "inet6" ? " nodad" : "") (/ noprefixroute / ? " noprefixroute" : "")
    if (/ deprecated /) args = args " preferred_lft 0"
  } END { print args }'
}

# shellcheck disable=SC2046,SC2086 # the words are separate arguments
case $1 in
  delete)
    args=$(describe "$2")
    [ -n "$args" ] || { echo "no interface has $2" >&2; exit 1; }
    echo "$args" > "$saved"
    set -- $args
    ip address del "$1" dev "$3"
    ;;
  restore)
    [ -e "$saved" ] || exit 0
    ip address replace $(cat "$saved")
    rm "$saved"
    ;;
esac
