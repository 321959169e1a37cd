#!/bin/sh
# Boots the node's guest kernel. /lab/kernel holds the name of the launcher script in this folder, the guest's memory
# limit in MB (allocated on demand), and `carrier` if the guest must notice a cut link. /lab/guest has one line per interface:
#   raw|tap DEVICE MTU [MAC QUEUES]
# `raw` attaches the guest through a packet socket, `tap` through a bridged tap device. MAC and QUEUES are set for NICs
# that a userspace program drives.
set -eu
lib=${0%/*}
# Tells a failure of this script from one of the guest, which replaces it and reports in the same file.
trap 'echo "failed: the preparation of its guest kernel failed" > /lab/state.new && mv /lab/state.new /lab/state' EXIT
read -r kernel megabytes carrier < /lab/kernel

# The container's network stack must neither respond nor send on these interfaces. Offloads are disabled because the
# guest reads and writes raw frames.
while read -r _ device _; do
  ip link set "$device" addrgenmode none promisc on arp off up
done < /lab/guest
ip tuntap add dev mgmt0 mode tap
cut -d ' ' -f 2 /lab/guest | xargs -r nodectl offload
# The guest's driver turns segmentation offload of a tap on again when it opens the tap, and then stalls on long frames.
ip link set mgmt0 addrgenmode none gso_max_segs 1 up
ip addr add 169.254.77.1/30 dev mgmt0

set -- tap,mgmt0,1500
n=0
while read -r transport device mtu mac queues; do
  n=$((n + 1))
  if [ "$transport" = raw ]; then
    set -- "$@" "raw,$device,$mtu"
    continue
  fi
  tap=tap$n wire=wire$n
  queue_flag=
  [ "${queues:-1}" = 1 ] || queue_flag=multi_queue
  ip tuntap add dev "$tap" mode tap $queue_flag
  ip link add "$wire" type bridge stp_state 0 forward_delay 0 mcast_snooping 0 ageing_time 0
  ip link set "$tap" addrgenmode none gso_max_segs 1 arp off master "$wire" up
  # A bridge does not forward frames for its own ports' addresses, and this address is the guest's.
  ip link set "$device" address "$(printf '02:fe:00:00:00:%02x' "$n")" master "$wire"
  for port in "$tap" "$device"; do ip link set "$port" type bridge_slave group_fwd_mask 4; done
  for port in "$tap" "$wire"; do ip link set "$port" mtu "$mtu"; done
  ip link set "$wire" addrgenmode none arp off up
  set -- "$@" "tap,$tap,$mtu${mac:+,$mac,$queues}"
done < /lab/guest

rm -f /lab/carrier-*
[ -z "$carrier" ] || "$lib/carriers.sh" < /dev/null > /dev/null 2>&1 &

init=/usr/local/bin/guest-init
[ "$kernel" != uml ] || init=/usr/local/bin/guest-watch
if [ -d /lab/machine ]; then
  # See images/machine.
  "$lib/prepare-machine.sh" "$kernel"
  [ ! -e /lab/machine/disk ] || init=$lib/mount-disk.sh
fi
exec "$lib/$kernel.sh" "$megabytes" "$init" "$@"
