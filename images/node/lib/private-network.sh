#!/bin/sh
# Entrypoint for a node with a private network namespace. Resets the IPv4 sysctls to the Linux defaults (ip-sysctl),
# then executes its arguments. A new namespace inherits these settings from the host, which may be hardened or be a
# real server or director itself. Interfaces added later inherit from `default`.
set -eu
[ -e /proc/sys/net/ipv6/conf ] || {
  echo "IPv6 is disabled on the engine host, but node programs require it: boot the host without ipv6.disable=1 (net.ipv6.conf.all.disable_ipv6=1 is fine)" >&2
  exit 1
}
cd /proc/sys/net/ipv4
echo 0 > ip_forward
for device in conf/*; do
  for name in accept_local arp_accept arp_announce arp_filter arp_ignore arp_notify drop_gratuitous_arp \
    drop_unicast_in_l2_multicast ignore_routes_with_linkdown log_martians promote_secondaries proxy_arp proxy_arp_pvlan \
    route_localnet rp_filter src_valid_mark; do
    echo 0 > "$device/$name"
  done
  for name in accept_redirects secure_redirects send_redirects shared_media; do echo 1 > "$device/$name"; done
done
cd /
exec "$@"
