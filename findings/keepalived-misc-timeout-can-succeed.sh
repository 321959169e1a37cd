#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: at its timeout, a MISC_CHECK gets SIGTERM, and only its exit status counts. dig exits with 0 on that signal, so a
#   check with dig keeps a silent name server in service if dig waits longer than `misc_timeout`.
# Guessed: a check that times out has failed.
# Seen: a script that exits with 0 on SIGTERM is up (port 1001), and one that the signal ends is down (1002).
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
printf '#!/bin/sh\ntrap "exit 0" TERM\nsleep 9 &\nwait\nexit 1\n' > /run/polite.sh
printf '#!/bin/sh\nsleep 9\n' > /run/slow.sh
chmod 755 /run/polite.sh /run/slow.sh
start_keepalived << CONF
$(check 1001 MISC_CHECK 'misc_path /run/polite.sh' 'misc_timeout 2')
$(check 1002 MISC_CHECK 'misc_path /run/slow.sh' 'misc_timeout 2')
CONF
results 2
GUEST
)
expect "$seen" << 'SEEN'
port 1001: up
port 1002: down
SEEN
