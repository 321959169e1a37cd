#!/bin/sh
# Usage: dpvs-vip.sh delete|restore ADDRESS
# Deletes an address from DPVS, or adds it again as it was.
set -eu
saved=/run/deleted-vip-$2

describe() {
  dpip -s addr show | awk -v prefix="$1/" '
    /^inet/ { found = index($2, prefix) == 1; if (found) args = $2 " dev " $5 }
    found && /sa_miss/ { args = args " sapool" }
    END { print args }'
}

args=$(describe "$2")
# shellcheck disable=SC2046,SC2086 # the words are separate arguments
case $1 in
  delete)
    [ -n "$args" ] || { echo "no port has $2" >&2; exit 1; }
    echo "$args" > "$saved"
    dpip addr del ${args% sapool}
    ;;
  restore)
    [ -e "$saved" ] || exit 0
    [ -n "$args" ] || dpip addr add $(cat "$saved")
    rm "$saved"
    ;;
esac
