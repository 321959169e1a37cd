#!/bin/sh
# PID 1 of a netem hop (see hop.sh), started through a symlink in the hop's folder. Forwards frames in both directions,
# applies the qdisc in the file `netem` to the node's outgoing traffic, and writes `shown` when ready.
set -e
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
folder=${0%/*}

redirect_frames() { tc filter add dev "$1" ingress protocol all matchall action mirred egress redirect dev "$2"; }

mount -t proc proc /proc
modprobe -a sch_netem sch_ingress cls_matchall act_mirred
for device in vec0 vec1; do
  ip link set "$device" addrgenmode none arp off promisc on up
  tc qdisc add dev "$device" clsact
done
# shellcheck disable=SC2046 # word splitting is intended
tc qdisc add dev vec1 root $(cat "$folder/netem")
redirect_frames vec0 vec1
redirect_frames vec1 vec0
tc qdisc show dev vec1 > "$folder/shown"
exec sleep infinity
