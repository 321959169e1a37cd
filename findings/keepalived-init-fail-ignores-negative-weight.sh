#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: `init_fail` has no effect on a script with a negative weight: the instance keeps its full priority until the first
#   run has ended, and can become master meanwhile. keepalived.conf(5) says that the script is assumed to have failed at first.
# Guessed: the priority starts at 100 - 50.
# Seen: the instance becomes master, and only the script's first failure lowers its priority from 100 to 50.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
printf '#!/bin/sh\nsleep 8\nexit 1\n' > /run/slow.sh
chmod 755 /run/slow.sh
start_keepalived << CONF
vrrp_script slow {
  script /run/slow.sh
  interval 20
  weight -50
  init_fail
}
vrrp_instance web {
  interface lan
  virtual_router_id 1
  priority 100
  virtual_ipaddress {
    192.0.2.1
  }
  track_script {
    slow
  }
}
CONF
until grep -q 'Changing effective priority' log; do sleep 0.2; done
grep -oE 'Entering MASTER STATE|Script\(slow\) failed|priority from.*' log
GUEST
)
expect "$seen" << 'SEEN'
Entering MASTER STATE
Script(slow) failed
priority from 100 to 50
SEEN
