#!/usr/bin/env bash
# Version: conntrackd 1.4.8 (Debian's 1:1.4.8-2), on the machine's kernel; seen on Linux 7.3.0.
# Behaviour: conntrackd reads the flows that began before it started, but never learns of their end. With the default
#   nf_conntrack_events of 2, the kernel sends no events for a flow that had no listener at its start.
# Guessed: a flow in the cache leaves it when the kernel deletes it.
# Seen: it stays, unless the sysctl was 1 when the flow began.
. "$(dirname "$0")/lib/conntrackd.bash"

seen=$(namespace_run root << 'SCRIPT'
nft 'add table ip t; add chain ip t output { type filter hook output priority 0; ct state new; }' || exit 77
events=/proc/sys/net/netfilter/nf_conntrack_events
echo "default: $(< $events)"
for value in 2 1; do
  echo $value > $events
  echo > /dev/udp/127.0.1.$value/9
done
configure lo
start_conntrackd
await cached 127.0.1.1
await cached 127.0.1.2
conntrack -D -p udp --dport 9 &> /dev/null
# Events arrive in order.
echo > /dev/udp/127.0.1.3/9
await cached 127.0.1.3
for value in 2 1; do cached 127.0.1.$value && echo "$value: still cached" || echo "$value: removed"; done
SCRIPT
)
expect "$seen" << 'SEEN'
default: 2
2: still cached
1: removed
SEEN
