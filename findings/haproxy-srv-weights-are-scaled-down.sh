#!/usr/bin/env bash
# Version: HAProxy 3.0.11 (Debian's 3.0.11-1+deb13u4), dnsmasq 2.91.
# Behaviour: HAProxy divides the weight of an SRV record by 256 and rounds up, so all weights from 1 to 256 are equal. Weight 0
#   stays 0, and such a server gets no clients. RFC 2782 recommends 0 if there is no preference, and it is dnsmasq's default.
# Guessed: weights of 10 and 90 split the clients 1 to 9, and records without a weight split them evenly.
# Seen: 10 and 90 both become 1. A backend whose records have no weight responds with 503, unless it has `ignore-weight`.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie haproxy=3.0.11-1+deb13u4 dnsmasq-base=2.91-1+deb13u2 socat

seen=$(namespace_run root << 'SCRIPT'
start_dnsmasq << CONF
host-record=a.test,127.0.0.11
host-record=b.test,127.0.0.12
srv-host=_small._tcp.test,a.test,80,0,10
srv-host=_small._tcp.test,b.test,80,0,90
srv-host=_large._tcp.test,a.test,80,0,256
srv-host=_large._tcp.test,b.test,80,0,257
srv-host=_unset._tcp.test,a.test,80
srv-host=_unset._tcp.test,b.test,80
CONF
pool() {
  printf '%s\n' "listen $1" 'mode http' "bind /tmp/$1.sock" "server-template s 2 _$2._tcp.test resolvers dns init-addr none $3"
}
start_haproxy << CONF
resolvers dns
  nameserver dnsmasq 127.0.0.1:53
frontend servers
  mode http
  bind :80
  http-request return status 200
$(pool 10-and-90 small)
$(pool 256-and-257 large)
$(pool unset unset)
$(pool ignored unset 'resolve-opts ignore-weight')
CONF
await resolved 8

for name in 10-and-90 256-and-257 unset ignored; do
  weights=$(haproxy_api "show stat $name 4 -1" | awk -F, '/^[^#]/ { print $19 }' | sort)
  status=$(printf 'GET / HTTP/1.0\r\n\r\n' | socat -t 5 - "UNIX-CONNECT:$name.sock,shut-none" | awk 'NR == 1 { print $2 }')
  echo "$name: weights" $weights "and status $status"
done
SCRIPT
)
expect "$seen" << 'SEEN'
10-and-90: weights 1 1 and status 200
256-and-257: weights 1 2 and status 200
unset: weights 0 0 and status 503
ignored: weights 1 1 and status 200
SEEN
