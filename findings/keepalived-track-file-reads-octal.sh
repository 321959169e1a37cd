#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: a tracked file's value is octal if it has a leading zero. keepalived.conf(5) only says that it is a number.
# Guessed: it is decimal, like the numbers in keepalived.conf.
# Seen: with weight -1 and priority 100, "07" gives 93, "08" gives 100 and "010" gives 92.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
id=0
start_keepalived < <(for value in 07 08 010; do echo $value > /run/$value; id=$((id + 1)); cat << CONF; done
track_file load$value {
  file /run/$value
  weight -1
}
vrrp_instance value-$value {
  interface lan
  virtual_router_id $id
  priority 100
  virtual_ipaddress {
    192.0.2.$id
  }
  track_file {
    load$value
  }
}
CONF
)
until grep -q 'Entering MASTER STATE' log; do sleep 0.2; done
dump keepalived 6 'VRRP Instance|Effective priority'
GUEST
)
expect "$seen" << 'SEEN'
VRRP Instance = value-07
Effective priority = 93
VRRP Instance = value-08
Effective priority = 100
VRRP Instance = value-010
Effective priority = 92
SEEN
