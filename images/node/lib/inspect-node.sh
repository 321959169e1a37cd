#!/bin/sh
# Usage: inspect-node.sh MARKER SYSCTLS N ROUTE... FILE...
# Prints the node's interfaces, its services ("paused" if stopped by a signal), the space-separated SYSCTLS, each route
# and the file checksums, separated by MARKER lines. Only regular files are hashed, because reading a device or FIFO may
# block forever.
set -euf
marker=$1 sysctls=$2 left=$3
shift 3
ip -json addr show
echo "$marker"
svc status | while read -r name state rest; do
  [ "$state" != running ] || ! grep -qs '^State:.T' "/proc/$rest/status" || state=paused
  echo "$name $state $rest"
done
echo "$marker"
# shellcheck disable=SC2086 # word splitting is intended
[ -z "$sysctls" ] || sysctl -e $sysctls || true
while [ "$left" -gt 0 ]; do
  echo "$marker"
  case $1 in *:*) ip -6 route show "$1" ;; *) ip route show "$1" ;; esac
  left=$((left - 1))
  shift
done
echo "$marker"
for file; do
  shift
  [ ! -f "$file" ] || set -- "$@" "$file"
done
[ $# -eq 0 ] || sha256sum -- "$@" 2>&1 || true
