#!/bin/sh
# Usage: dpvs-flush.sh flush|restore
# Empties the table of DPVS, or restores it by restarting DPVS: `ipvsadm -S` omits LIPs, access lists and most options.
set -eu
# Has the PID of the process whose table is empty.
flushed=/run/flushed-table

case $1 in
  flush)
    [ -e "$flushed" ] || [ -n "$(ipvsadm -Sn)" ] || { echo 'the table has no services' >&2; exit 1; }
    cp /run/dpvs.pid "$flushed"
    ipvsadm -C
    ;;
  restore)
    [ -e "$flushed" ] || exit 0
    if cmp -s /run/dpvs.pid "$flushed"; then
      svc stop dpvs
      svc start dpvs
    fi
    rm "$flushed"
    ;;
esac
