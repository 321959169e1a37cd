#!/bin/sh
# Usage: carriers.sh MONITOR
# Mirrors the carrier state of the container's links onto the guest's NICs through the QEMU monitor. Writes commands to
# MONITOR.in and discards MONITOR.out. NIC n1 is attached to bridge wire1, and so on.
set -eu
cat "$1.out" > /dev/null &
exec 3> "$1.in"
{ ip -o link && exec ip -o monitor link; } | while read -r _ name flags _; do
  device=${name%%[@:]*}
  case $device in tap*) continue ;; esac
  bridge=$(readlink "/sys/class/net/$device/master") || continue
  state=on
  case $flags in *NO-CARRIER*) state=off ;; esac
  echo "set_link n${bridge##*/wire} $state" >&3
done
