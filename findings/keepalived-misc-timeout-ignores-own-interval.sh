#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: without `misc_timeout`, a MISC_CHECK times out after the `delay_loop` of its virtual server (60 s by default),
#   even if the checker has its own. keepalived.conf(5) gives no default, and lets a checker override that interval.
# Guessed: the timeout is the checker's interval, as it is for a vrrp_script.
# Seen: with `delay_loop 1`, a script of 4 s succeeds if that is set in the checker (port 1001), and times out otherwise (1002).
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
printf '#!/bin/sh\nsleep 4\n' > /run/slow.sh
chmod 755 /run/slow.sh
start_keepalived << CONF
$(check 1001 MISC_CHECK 'misc_path /run/slow.sh' 'delay_loop 1')
$(check 1002 MISC_CHECK 'misc_path /run/slow.sh' | sed '1a delay_loop 1')
CONF
results 2
GUEST
)
expect "$seen" << 'SEEN'
port 1001: up
port 1002: down
SEEN
