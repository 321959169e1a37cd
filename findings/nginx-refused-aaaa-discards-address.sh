#!/usr/bin/env bash
# Version: nginx 1.26.3 (Debian's 1.26.3-3+deb13u10), dnsmasq 2.91.
# Behaviour: dnsmasq without an upstream server refuses the AAAA query for a name that it knows only by an IPv4 address. nginx then
#   fails the whole lookup, although the A query succeeded.
# Guessed: nginx connects to the IPv4 address.
# Seen: the name "could not be resolved". It works with `ipv6=off` in nginx, or in a domain that dnsmasq has as `local`.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie nginx=1.26.3-3+deb13u10 libnginx-mod-stream dnsmasq-base=2.91-1+deb13u2 socat

seen=$(namespace_run root << 'SCRIPT'
start_dnsmasq << CONF
host-record=app.test,127.0.0.1
host-record=app.example,127.0.0.1
local=/example/
CONF
socat TCP-LISTEN:80,fork 'SYSTEM:echo served' &
await listening 80
start_nginx << 'CONF'
server { listen 81; resolver 127.0.0.1; set $name app.test; proxy_pass $name:80; }
server { listen 82; resolver 127.0.0.1 ipv6=off; set $name app.test; proxy_pass $name:80; }
server { listen 83; resolver 127.0.0.1; set $name app.example; proxy_pass $name:80; }
CONF

request() { socat -u "TCP:127.0.0.1:$1" - | grep . || echo closed; }
echo "default: $(request 81)"
echo "ipv6=off: $(request 82)"
echo "local domain: $(request 83)"
grep -o '[a-z.]* could not be resolved ([^)]*)' nginx.log
SCRIPT
)
expect "$seen" << 'SEEN'
default: closed
ipv6=off: served
local domain: served
app.test could not be resolved (5: Operation refused)
SEEN
