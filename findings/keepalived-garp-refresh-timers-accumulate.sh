#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: each transition to master starts another garp_master_refresh timer, and the earlier ones keep running. An instance that
#   became master three times refreshes its VIP three times per period, each at the phase of its own transition.
# Guessed: one refresh per period, as keepalived.conf(5) describes a minimum time between refreshes.
# Seen: 2, 4 and 6 refreshes in two periods.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
echo 0 > fault
cat > keepalived.conf << CONF
track_file fault {
  file $PWD/fault
}
vrrp_instance V {
  interface lan
  virtual_router_id 1
  version 3
  advert_int 0.1
  garp_master_delay 0
  garp_master_refresh 2
  virtual_ipaddress {
    192.0.2.1
  }
  track_file {
    fault weight 0
  }
}
CONF
keepalived --dont-fork --log-console --log-detail --no-syslog --use-file "$PWD/keepalived.conf" > log 2>&1 &
await_log() {
  until (($(grep -c "$1" log) >= $2)); do sleep 0.05; done
}
for transitions in 1 2 3; do
  await_log 'Entering MASTER' $transitions
  sleep 0.2 # keeps both ends of the window away from a refresh
  before=$(grep -c queueing log)
  sleep 4
  echo "master $transitions times: $(($(grep -c queueing log) - before)) refreshes in 4 s"
  echo 1 > fault
  await_log 'Entering FAULT' $transitions
  echo 0 > fault
done
GUEST
)
expect "$seen" << 'SEEN'
master 1 times: 2 refreshes in 4 s
master 2 times: 4 refreshes in 4 s
master 3 times: 6 refreshes in 4 s
SEEN
