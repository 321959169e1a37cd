#!/usr/bin/env bash
# Version: Linux 7.2.7 with 100 ticks per second, ipvsadm 1.31.
# Behaviour: /proc/net/ip_vs shows a persistence timeout in kernel ticks, in the place where `ipvsadm -L` shows seconds.
# Guessed: both show seconds.
# Seen: `-p 60` is "persistent 60" in ipvsadm and "persistent 6000" in /proc.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
ipvsadm -A -t 198.51.100.1:80 -s rr -p 60
{ ipvsadm -Ln; cat /proc/net/ip_vs; } | grep -oE 'persistent [0-9]+'
GUEST
)
expect "$seen" << 'SEEN'
persistent 60
persistent 6000
SEEN
