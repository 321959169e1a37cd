#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: UDP_CHECK ignores `min_reply_length` unless `require_reply` has a pattern.
#   keepalived.conf(5) says that the length is checked whenever `require_reply` is set, and that the pattern is optional.
# Guessed: a reply of 2 bytes fails a minimum of 10 in both cases.
# Seen: the server is up without a pattern (port 1001). With a wildcard it is down (1002), unless the minimum is 2 (1003).
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
serve UDP-RECVFROM:1001 <<< 'printf ab'
serve UDP-RECVFROM:1002 <<< 'printf ab'
serve UDP-RECVFROM:1003 <<< 'printf ab'
start_keepalived << CONF
$(check 1001 UDP_CHECK 'require_reply' 'min_reply_length 10')
$(check 1002 UDP_CHECK 'require_reply XX' 'min_reply_length 10')
$(check 1003 UDP_CHECK 'require_reply XX' 'min_reply_length 2')
CONF
results 3
GUEST
)
expect "$seen" << 'SEEN'
port 1001: up
port 1002: down
port 1003: up
SEEN
