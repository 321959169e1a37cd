#!/usr/bin/env bash
# Version: HAProxy 3.0.11 (Debian's 3.0.11-1+deb13u4), dnsmasq 2.91.
# Behaviour: `server-template` makes an active server of every SRV record, whatever its priority. RFC 2782 has a client use a higher
#   number only if it cannot reach the targets with a lower one.
# Guessed: the record with priority 20 is a backup for the one with priority 10.
# Seen: the standby gets half of the connections while the primary is up.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie haproxy=3.0.11-1+deb13u4 dnsmasq-base=2.91-1+deb13u2 socat

seen=$(namespace_run root << 'SCRIPT'
start_dnsmasq << CONF
host-record=primary.test,127.0.0.11
host-record=standby.test,127.0.0.12
srv-host=_app._tcp.test,primary.test,81,10,1
srv-host=_app._tcp.test,standby.test,82,20,1
CONF
socat TCP-LISTEN:81,fork 'SYSTEM:echo primary' 2> /dev/null &
socat TCP-LISTEN:82,fork 'SYSTEM:echo standby' 2> /dev/null &
await listening 81
await listening 82
start_haproxy << CONF
resolvers dns
  nameserver dnsmasq 127.0.0.1:53
listen app
  bind :80
  balance roundrobin
  server-template s 2 _app._tcp.test resolvers dns init-addr none check
CONF
await resolved 2

for _ in {1..10}; do socat -u TCP:127.0.0.1:80 -; done | sort | uniq -c | awk '{ print $2 ": " $1 " connections" }'
SCRIPT
)
expect "$seen" << 'SEEN'
primary: 5 connections
standby: 5 connections
SEEN
