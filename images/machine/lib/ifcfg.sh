#!/bin/sh
# Installed as ifup and ifdown. Applies the static addresses, routes and rules of a Red Hat ifcfg file, and leaves an interface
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
applied='DEVICE|ONBOOT|BOOTPROTO|MTU|(IPADDR|BROADCAST|PREFIX|NETMASK)[0-9]*|GATEWAY|DEFROUTE|ARP|IPV6ADDR(_SECONDARIES)?|IPV6_DEFAULTGW'
descriptive='NAME|TYPE|UUID|HWADDR|NETWORK|USERCTL|NM_CONTROLLED|IPV6INIT'
grep -oE '^[A-Za-z0-9_]+=' "$file" | grep -vE "^($applied|$descriptive)=" | while read -r key; do
  echo "$action: $file: lvslab does not apply ${key%=}" >&2
done
set -a
# shellcheck disable=SC1090
. "$file"
label=${DEVICE:-$1}
device=${label%:*}
# Usage: apply route|rule COMMAND. Each line of such a file has the arguments of `ip`, unless it is a variable.
apply() {
  for family in '' 6; do
    grep -sv '^[^#]*=' "${file%/*}/$1$family-$label" | sed -E 's/\s*(#.*)?$//' | xargs -rL1 ip "-${family:-4}" "$1" "$2"
  done
}
if [ "$action" = ifdown ]; then
  apply rule delete 2> /dev/null || true
  ip address flush dev "$device" label "$label"
  [ "$label" != "$device" ] || ip link set "$device" down
  exit
fi
[ "$device" != tunl0 ] || modprobe ipip
ip link set "$device" up ${MTU:+mtu "$MTU"}
case $label=${ARP-} in
  "$device=no") ip link set "$device" arp off ;;
  "$device=yes") ip link set "$device" arp on ;;
esac
for suffix in '' $(sed -n 's/^IPADDR\([0-9]\+\)=.*/\1/p' "$file"); do
  address=$(printenv "IPADDR$suffix") || continue
  if ! mask=$(printenv "PREFIX$suffix" || printenv "NETMASK$suffix"); then
    echo "$action: $file: expected PREFIX$suffix or NETMASK$suffix for $address" >&2
    exit 1
  fi
  ip address replace "$address/$mask" broadcast "$(printenv "BROADCAST$suffix" | grep . || echo +)" dev "$device" label "$label"
done
for address in ${IPV6ADDR-} ${IPV6ADDR_SECONDARIES-}; do
  ip address replace "$address" dev "$device"
done
for gateway in ${GATEWAY-} ${IPV6_DEFAULTGW-}; do
  [ "${DEFROUTE-}" = no ] || ip route replace default via "$gateway" dev "$device"
done
routes=${file%/*}/route-$label
for suffix in $(grep -soE '^ADDRESS[0-9]+' "$routes" | tr -d '[:upper:]'); do
  unset "GATEWAY$suffix" "NETMASK$suffix"
  # shellcheck disable=SC1090
  . "$routes"
  gateway=$(printenv "GATEWAY$suffix") || true
  ip route replace "$(printenv "ADDRESS$suffix")/$(printenv "NETMASK$suffix")" ${gateway:+via "$gateway"} dev "$device"
done
apply route replace
# Unlike a route, a rule cannot be replaced.
apply rule delete 2> /dev/null || true
apply rule add
