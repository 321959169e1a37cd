#!/bin/sh
# Becomes the first process of a node that shares the network of a container of the user; the arguments are its command.
# The cards that the container has already stay as they are: what answers to their addresses leaves by them, as before,
# and they lead to everything for which the lab sets no route. Its own default route returns when the lab is gone.
set -eu
table=77
last=4000 # a metric that any route of the lab goes before

# What an earlier lab left: the rules, and addresses of services; its cards went with it.
while ip rule del table "$table" 2> /dev/null; do :; done
while ip rule del priority "$table" 2> /dev/null; do :; done
for device in lo tunl0 ip6tnl0; do ip addr flush dev "$device" scope global 2> /dev/null || true; done

ip -4 route show default | while read -r route; do
  # shellcheck disable=SC2086 # the words of a route
  case $route in
    *metric*) ;;
    *)
      ip route replace $route table "$table"
      ip route add $route metric "$last"
      ip route del $route metric 0
      ;;
  esac
done
ip -4 -o addr show scope global | while read -r _ _ _ address _; do
  ip rule add from "${address%/*}" lookup main suppress_prefixlength 0 priority "$table"
  ip rule add from "${address%/*}" lookup "$table" priority "$((table + 1))"
done
exec "$@"
