#!/bin/sh
# Entrypoint for a node that shares the network namespace of a user's container; executes its arguments. Existing
# interfaces are unchanged: they still carry traffic from their addresses, and traffic for which the lab has no route.
# The original default route applies again once the lab is removed.
set -eu
table=77
fallback_metric=4000 # every lab route takes precedence over this metric

# Remove rules and VIPs left by an earlier lab. Its interfaces are already gone.
while ip rule del table "$table" 2> /dev/null; do :; done
while ip rule del priority "$table" 2> /dev/null; do :; done
for device in lo tunl0 ip6tnl0; do ip addr flush dev "$device" scope global 2> /dev/null || true; done

ip -4 route show default | while read -r route; do
  # shellcheck disable=SC2086 # word splitting is intended
  case $route in
    *metric*) ;;
    *)
      ip route replace $route table "$table"
      ip route add $route metric "$fallback_metric"
      ip route del $route metric 0
      ;;
  esac
done
ip -4 -o addr show scope global | while read -r _ _ _ address _; do
  ip rule add from "${address%/*}" lookup main suppress_prefixlength 0 priority "$table"
  ip rule add from "${address%/*}" lookup "$table" priority "$((table + 1))"
done
exec "$@"
