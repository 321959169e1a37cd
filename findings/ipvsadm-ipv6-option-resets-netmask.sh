#!/usr/bin/env bash
# Version: ipvsadm 1.31 (Debian's 1:1.31-5), Linux 7.2.7.
# Behaviour: on a firewall mark service, -6 discards a persistence mask (-M) that stands before it, without a message. Clients are then
#   grouped by address instead of by prefix. ipvsadm(8) only says to use -6 with -f, and gives it no position.
# Guessed: both orders give the same service.
# Seen: "-6 ... -M 64" keeps the mask; "-M 64 -6" exits with 0 and has none.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
ipvsadm -A -f 1 -6 -s rr -p 60 -M 64
echo "exit code $?"
ipvsadm -A -f 2 -s rr -p 60 -M 64 -6
echo "exit code $?"
ipvsadm-save -n
GUEST
)
expect "$seen" << 'SEEN'
exit code 0
exit code 0
-A -f 1 -6 -s rr -p 60 -M 64
-A -f 2 -6 -s rr -p 60
SEEN
