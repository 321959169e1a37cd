#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: a tracked script inherits the umask 0177 that keepalived sets for its own files. A folder that the script creates has no
#   search permission, so a script that does not run as root cannot write to it, and fails although it works in that user's shell.
#   keepalived.conf(5) describes `umask` only for the files that keepalived creates.
# Guessed: a script gets the umask with which keepalived was started.
# Seen: started with umask 0022, the script has 0177, and its new folder has mode 600.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
umask 022
printf '%s\n' '#!/bin/sh' "{ umask; stat -c %a \"\$(mktemp -d -p $PWD)\"; } > $PWD/seen" > check.sh
chmod +x check.sh
start_keepalived << CONF
vrrp_script check {
  script $PWD/check.sh
  interval 60
}
vrrp_instance VI {
  interface lan
  virtual_router_id 1
  virtual_ipaddress {
    192.0.2.1
  }
  track_script {
    check
  }
}
CONF
until grep -q 'VRRP_Script(check)' log; do sleep 0.2; done
cat seen
GUEST
)
expect "$seen" << 'SEEN'
0177
600
SEEN
