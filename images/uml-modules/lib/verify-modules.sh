#!/bin/sh
# Ends the build of the image. The modules may come from a newer release than the kernel, and Linux does not promise that they
# fit. This boots the kernel with itself as init, where rules must act on packets.
set -eu
if [ $$ != 1 ]; then
  console=$(UML_MEMORY_FOLDER=/tmp timeout 120 setsid --wait "${0%/*}/uml.sh" 128 "$0" 2>&1 | tr -d '\r') || true
  echo "$console" | grep -qx 'the modules work' && exit
  echo "$console" | sed '/Kernel panic/q' | tail -n 20
  echo "the modules from Linux $(cat /lab/uml-modules) do not work in User-Mode Linux $(cat /lab/uml-release)"
  exit 1
fi

export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /run
ip link set lo up
set -x
responds() { ping -q -c 1 -W 1 "$1" > /dev/null; }
is_blocked() { ! responds "$1"; }

for module in "/lib/modules/$(uname -r)"/updates/*.ko; do modprobe "$(basename "$module" .ko)"; done

responds 127.0.0.2
iptables -A INPUT -d 127.0.0.2 -p icmp -m conntrack --ctstate NEW -j REJECT
is_blocked 127.0.0.2
iptables -t nat -A OUTPUT -d 127.0.0.2 -j DNAT --to-destination 127.0.0.3
responds 127.0.0.2

responds ::1
nft 'table inet test { chain input { type filter hook input priority 0; ip6 daddr { ::1, ::2 } fib daddr type local ct state new counter drop; }; }'
is_blocked ::1

ipvsadm -A -t 127.0.0.1:1 -s twos
set +x
echo 'the modules work'
echo o > /proc/sysrq-trigger
sleep 10
