#!/bin/sh
# Installed as ifup and ifdown. Applies the static addresses and the gateway of a Red Hat ifcfg file, and leaves an interface
# without one to Debian's command. With --onboot, it applies each file that Red Hat's network service would.
set -eu
action=${0##*/}
prefix=/etc/sysconfig/network-scripts/ifcfg-
if [ "${1-}" = --onboot ]; then
  status=0
  for file in "$prefix"*; do
    case $file in *'*' | *~ | *.bak | *.old | *.orig | *.rpm*) continue ;; esac
    grep -qiE "^ONBOOT=[\"']?no" "$file" || "$0" "${file#"$prefix"}" || status=1
  done
  exit $status
fi
file=$prefix${1-}
[ -f "$file" ] || exec "/usr/sbin/$action" "$@"
if grep -HiE "^((VLAN|SLAVE|BONDING_MASTER)=[\"']?yes|BOOTPROTO=[\"']?dhcp|BRIDGE=|BONDING_OPTS=)" "$file" >&2; then
  echo "$action: lvslab applies only static addresses; create this device with \`ip link\` or in the lab file" >&2
  exit 1
fi
set -a
# shellcheck disable=SC1090
. "$file"
label=${DEVICE:-$1}
device=${label%:*}
if [ "$action" = ifdown ]; then
  ip address flush dev "$device" label "$label"
  [ "$label" != "$device" ] || ip link set "$device" down
  exit
fi
[ "$device" != tunl0 ] || modprobe ipip
ip link set "$device" up ${MTU:+mtu "$MTU"}
for suffix in '' $(sed -n 's/^IPADDR\([0-9]\+\)=.*/\1/p' "$file"); do
  address=$(printenv "IPADDR$suffix") || continue
  if ! mask=$(printenv "PREFIX$suffix" || printenv "NETMASK$suffix"); then
    echo "$action: $file: expected PREFIX$suffix or NETMASK$suffix for $address" >&2
    exit 1
  fi
  ip address replace "$address/$mask" dev "$device" label "$label"
done
[ -z "${IPV6ADDR-}" ] || ip address replace "$IPV6ADDR" dev "$device"
for gateway in ${GATEWAY-} ${IPV6_DEFAULTGW-}; do
  [ "${DEFROUTE-}" = no ] || ip route replace default via "$gateway" dev "$device"
done
