#!/usr/bin/env bash
# Version: iproute2 6.15.0 (Debian's 6.15.0-1) and 6.1.0 (6.1.0-3), Linux 7.2.7.
# Behaviour: 6.15.0 reads a netem delay without a unit as nanoseconds. Its tc(8), under TIMES, says microseconds, which 6.1.0 uses.
#   Its tc-netem(8) says milliseconds.
# Guessed: "delay 100000" is 100 ms in both versions.
# Seen: 100ms in 6.1.0, 100us in 6.15.0. With the unit "us" they agree.
. "$(dirname "$0")/lib/debian.bash"
kernel_install kernel forky 7.2um1
guest_install bookworm bookworm iproute2=6.1.0-3
guest_install trixie trixie iproute2=6.15.0-1

seen=$(for release in bookworm trixie; do
  guest_run kernel $release << 'GUEST'
tc -V | grep -o 'iproute2-[0-9.]*'
ip link add lan type dummy
for time in 100000 100000us; do
  tc qdisc replace dev lan root netem delay $time
  echo "$time: $(tc qdisc show dev lan | grep -o 'delay [^ ]*')"
done
GUEST
done)
expect "$seen" << 'SEEN'
iproute2-6.1.0
100000: delay 100ms
100000us: delay 100ms
iproute2-6.15.0
100000: delay 100us
100000us: delay 100ms
SEEN
