#!/bin/sh
# Usage: set-carrier.sh NUMBER on|off
# Runs in a guest kernel, and sets the carrier of an interface. See carriers.sh.
set -eu
if [ -e "/sys/class/net/plug$1" ]; then
  # The interface is a veth, which has a carrier while its peer is up.
  [ "$2" = on ] && state=up || state=down
  exec ip link set "plug$1" "$state"
fi
[ -d /sys/module/lab_carrier ] || modprobe lab_carrier
echo "$1 $2" > /sys/module/lab_carrier/parameters/link
