#!/usr/bin/env bash
# Version: iproute2 6.15.0 (Debian's 6.15.0-1), Linux 7.2.7.
# Behaviour: `tc qdisc replace` of one netem by another clears an omitted loss or duplicate, but keeps an omitted rate or corrupt.
#   tc(8) describes replace as a removal followed by an addition.
# Guessed: the new qdisc has only the options that were given.
# Seen: after a replace with "delay 20ms" alone, "corrupt 3% rate 1Mbit" remain. They go when they are set to 0.
. "$(dirname "$0")/lib/debian.bash"
kernel_install kernel forky 7.2um1
guest_install root trixie iproute2=6.15.0-1

seen=$(guest_run kernel root << 'GUEST'
ip link add lan type dummy
for options in 'delay 10ms loss 1% duplicate 2% corrupt 3% rate 1mbit' 'delay 20ms' 'delay 20ms corrupt 0% rate 0bit'; do
  tc qdisc replace dev lan root netem $options
  tc qdisc show dev lan | sed -E 's/.* limit 1000 //; s/ seed [0-9]+//'
done
GUEST
)
expect "$seen" << 'SEEN'
delay 10ms loss 1% duplicate 2% corrupt 3% rate 1Mbit
delay 20ms corrupt 3% rate 1Mbit
delay 20ms
SEEN
