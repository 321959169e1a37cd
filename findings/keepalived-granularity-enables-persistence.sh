#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: persistence_granularity makes a service persistent, so deleting persistence_timeout alone does not end persistence.
#   keepalived.conf(5) equates the keyword with ipvsadm's -M, which only applies to services that are persistent (ipvsadm(8)).
# Guessed: without persistence_timeout the service is not persistent, as with -M and no -p.
# Seen: keepalived's service (port 80) persists for 360 s; ipvsadm's (port 81) does not persist.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
start_keepalived << 'CONF'
virtual_server 198.51.100.1 80 {
  protocol TCP
  lvs_sched rr
  lvs_method DR
  persistence_granularity 255.255.255.0
  real_server 192.0.2.1 80 {
  }
}
CONF
await_servers 1
ipvsadm -A -t 198.51.100.1:81 -s rr -M 255.255.255.0
ipvsadm-save -n | grep '^-A'
GUEST
)
expect "$seen" << 'SEEN'
-A -t 198.51.100.1:80 -s rr -p 360 -M 255.255.255.0
-A -t 198.51.100.1:81 -s rr
SEEN
