#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: with `misc_dynamic`, exit code 0 returns a real server to its configured weight. keepalived.conf(5) says that
#   it does not change the weight.
# Guessed: a server that exit code 2 has drained keeps weight 0.
# Seen: the weight goes from 5 to 0, and back to 5 when the script exits with 0.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
printf '#!/bin/sh\n[ -e /run/ran ] && exit 0\ntouch /run/ran\nexit 2\n' > /run/weight.sh
chmod 755 /run/weight.sh
start_keepalived << CONF
virtual_server 198.51.100.1 80 {
  protocol TCP
  lvs_sched wrr
  lvs_method NAT
  delay_loop 2
  warmup 0
  real_server 192.0.2.1 80 {
    weight 5
    MISC_CHECK {
      misc_path /run/weight.sh
      misc_dynamic
    }
  }
}
CONF
until [[ -e /run/ran ]]; do sleep 0.2; done
sleep 5
grep -oE 'weight from [0-9]+ to [0-9]+' log
ipvsadm-save -n | grep '^-a'
GUEST
)
expect "$seen" << 'SEEN'
weight from 5 to 0
weight from 0 to 5
-a -t 198.51.100.1:80 -r 192.0.2.1:80 -m -w 5
SEEN
