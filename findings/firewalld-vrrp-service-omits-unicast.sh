#!/usr/bin/env bash
# Version: firewalld 2.3.1 (Debian's 2.3.1-1+deb13u1).
# Behaviour: the service `vrrp` admits only the standard multicast groups, and so no adverts of a unicast_peer.
# Guessed: --add-service=vrrp has the effect of --add-protocol=112.
# Seen: a unicast packet of protocol 112 arrives only with the latter.
. "$(dirname "$0")/lib/firewalld.bash"

seen=$(namespace_run root << 'SCRIPT'
touch peer
unshare --net=peer true
ip link add lan up type veth peer name lan netns /tmp/peer
ip address add 192.0.2.1/24 dev lan
nsenter --net=peer sh -c 'ip link set lan up; ip address add 192.0.2.2/24 dev lan'
socat -u IP4-RECV:112,ip-add-membership=224.0.0.18:lan - > received &
await grep -q ':0070 ' /proc/net/raw
for option in service=vrrp protocol=112; do
  firewall-cmd --quiet --add-$option
  for to in 192.0.2.1 224.0.0.18; do
    nsenter --net=peer socat -u - IP4-SENDTO:$to:112,bind=192.0.2.2 <<< "$option admits $to"
  done
  await grep -q "$option admits 224" received
done
cat received
SCRIPT
)
expect "$seen" << 'SEEN'
service=vrrp admits 224.0.0.18
protocol=112 admits 192.0.2.1
protocol=112 admits 224.0.0.18
SEEN
