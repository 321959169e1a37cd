#!/usr/bin/env bash
# Version: HAProxy 3.0.11 (Debian's 3.0.11-1+deb13u4), dnsmasq 2.91.
# Behaviour: if the records of a name exceed `accepted_payload_size`, 512 bytes by default, dnsmasq sends a truncated response without
#   any record. HAProxy does not retry over TCP, and does not count the response as truncated. A pool that grows past the limit loses
#   all its servers once `hold other` has passed (30 s by default, 1 s here).
# Guessed: HAProxy uses as many servers as fit into a response.
# Seen: 25 addresses give 25 servers, and 40 give none. With a larger payload size, they give 40.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie haproxy=3.0.11-1+deb13u4 dnsmasq-base=2.91-1+deb13u2 socat bind9-dnsutils

seen=$(namespace_run root << 'SCRIPT'
list_addresses() { for i in $(seq "$1"); do echo "127.0.1.$i pool.test"; done > hosts; }
pool() {
  printf '%s\n' "resolvers $1" "${@:2}" 'hold other 1s' \
    "backend $1" "server-template s 40 pool.test:80 resolvers $1 init-addr none resolve-prefer ipv4"
}
has_servers() { (($(haproxy_api "show stat $1 4 -1" | grep -c ',no check,') == $2)); }
expect_servers() { await has_servers "$1" "$2" && echo "  $1: $2 servers"; }
show_response() { dig @127.0.0.1 +ignore +nocookie +bufsize=512 pool.test | grep -o 'flags: .*ANSWER: [0-9]*'; }

list_addresses 25
start_dnsmasq <<< $'addn-hosts=/tmp/hosts\nlocal=/test/'
dnsmasq=$!
start_haproxy << CONF
$(pool default 'nameserver dnsmasq 127.0.0.1:53')
$(pool large 'nameserver dnsmasq 127.0.0.1:53' 'accepted_payload_size 1232')
CONF
echo "25 addresses: $(show_response)"
expect_servers default 25

list_addresses 40
kill -HUP $dnsmasq
await has_servers large 40
echo "40 addresses: $(show_response)"
expect_servers default 0
expect_servers large 40
haproxy_api 'show resolvers default' | awk '$1 == "truncated:" { print $1, $2; exit }'
SCRIPT
)
expect "$seen" << 'SEEN'
25 addresses: flags: qr aa rd ra; QUERY: 1, ANSWER: 25
  default: 25 servers
40 addresses: flags: qr aa tc rd ra; QUERY: 1, ANSWER: 0
  default: 0 servers
  large: 40 servers
truncated: 0
SEEN
