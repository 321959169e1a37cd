#!/usr/bin/env bash
# Version: ipvsadm 1.31 (Debian's 1:1.31-5), Linux 7.2.7.
# Behaviour: changing the weight of a NAT real server with `-e` also changes it to direct routing, without a message.
#   ipvsadm(8) describes `-e` only as editing a real server, and does not say that omitted options return to their defaults.
# Guessed: an edit keeps what it does not mention.
# Seen: `-m -w 1` before the edit, `-g -w 5` after it.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
ipvsadm -A -t 198.51.100.1:80 -s wrr
ipvsadm -a -t 198.51.100.1:80 -r 192.0.2.1 -m -w 1
ipvsadm-save -n | grep '^-a'
ipvsadm -e -t 198.51.100.1:80 -r 192.0.2.1 -w 5
ipvsadm-save -n | grep '^-a'
GUEST
)
expect "$seen" << 'SEEN'
-a -t 198.51.100.1:80 -r 192.0.2.1:80 -m -w 1
-a -t 198.51.100.1:80 -r 192.0.2.1:80 -g -w 5
SEEN
