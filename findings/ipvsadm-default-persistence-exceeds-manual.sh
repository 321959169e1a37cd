#!/usr/bin/env bash
# Version: ipvsadm 1.31 (Debian's 1:1.31-5), Linux 7.2.7.
# Behaviour: `-p` without a value makes a service persistent for 360 s. ipvsadm(8) gives a default of 300 s.
# Guessed: 300 s.
# Seen: the kernel lists the service with 360.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
ipvsadm -A -t 198.51.100.1:80 -s rr -p
ipvsadm-save -n
GUEST
)
expect "$seen" << 'SEEN'
-A -t 198.51.100.1:80 -s rr -p 360
SEEN
