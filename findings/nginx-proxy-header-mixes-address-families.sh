#!/usr/bin/env bash
# Version: nginx 1.26.3 (Debian's 1.26.3-3+deb13u10), HAProxy 3.0.11.
# Behaviour: a stream server that relays the PROXY protocol with `set_real_ip_from` sends the client's address as the source, but its
#   own as the destination. For an IPv6 client that reaches nginx over IPv4, the header says TCP6 and has an IPv4 destination,
#   which the protocol's specification (§2.1) does not allow.
# Guessed: nginx passes on both addresses that it received.
# Seen: in a chain of HAProxy, nginx and HAProxy, the IPv4 client is served, and the last HAProxy rejects the IPv6 client.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie nginx=1.26.3-3+deb13u10 libnginx-mod-stream haproxy=3.0.11-1+deb13u4 socat

seen=$(namespace_run root << 'SCRIPT'
ip address add 198.51.100.1/32 dev lo
ip address add 2001:db8::1/128 dev lo nodad
socat TCP-LISTEN:91,fork 'EXEC:head -n 1' &
socat TCP-LISTEN:92,fork 'SYSTEM:echo served' &
await listening 91
await listening 92
start_nginx << CONF
set_real_ip_from 127.0.0.1;
proxy_protocol on;
server { listen 127.0.0.1:81 proxy_protocol; proxy_pass 127.0.0.1:91; }
server { listen 127.0.0.1:82 proxy_protocol; proxy_pass 127.0.0.1:90; }
CONF
start_haproxy << CONF
listen show-header
  bind 198.51.100.1:1,[2001:db8::1]:1
  server nginx 127.0.0.1:81 send-proxy
listen first
  bind 198.51.100.1:2,[2001:db8::1]:2
  server nginx 127.0.0.1:82 send-proxy
listen last
  bind 127.0.0.1:90 accept-proxy
  log stderr format raw local0
  option tcplog
  server app 127.0.0.1:92
CONF
await resolved 3

for vip in 198.51.100.1 '[2001:db8::1]'; do
  echo "$(socat -u "TCP:$vip:1" - | cut -d ' ' -f 1-4): $(socat -u "TCP:$vip:2" - | grep . || echo closed)"
done
await grep -o 'Received .*PROXY.*' haproxy.log
SCRIPT
)
expect "$seen" << 'SEEN'
PROXY TCP4 198.51.100.1 127.0.0.1: served
PROXY TCP6 2001:db8::1 127.0.0.1: closed
Received an invalid PROXY protocol header
SEEN
