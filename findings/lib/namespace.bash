# shellcheck shell=bash
# Sourced by a finding that needs no kernel of its own.
#
#   namespace_run NAME < SCRIPT   runs the script in bash, with the folder NAME of guest_install as its root, in a network namespace
#                                 that has only lo. The script's processes end with it, or after 60 s.
#
# In the script:
#   await COMMAND...              repeats the command until it succeeds; ends the script after 20 s
#   listening PORT                succeeds if a TCP or UDP socket listens on the port
#   start_dnsmasq < CONF          starts dnsmasq on 127.0.0.1, with these records and no upstream server
#   start_haproxy < CONF          starts HAProxy with these sections, below a `global` and a `defaults` section
#   haproxy_api COMMAND           sends a command to HAProxy's runtime API
#   resolved N                    succeeds if at least N of HAProxy's servers are out of maintenance
#   start_nginx < CONF            starts nginx with this content of its `stream` block; it logs to the file nginx.log
# shellcheck source=debian.bash
. "$(dirname "${BASH_SOURCE[0]}")/debian.bash"
NAMESPACES=(unshare --map-root-user --net --mount --pid --fork --kill-child)
"${NAMESPACES[@]}" true || skip "This user cannot create namespaces."

cat > "$WORK/prelude" << 'SCRIPT'
export PATH=/usr/sbin:/usr/bin LC_ALL=C
cd /tmp
ip link set lo up

await() {
  local deadline=$((SECONDS + 20))
  until "$@"; do
    ((SECONDS < deadline)) || { echo "Timed out: $*" >&2 && exit 1; }
    sleep 0.1
  done
}
listening() {
  [[ $(ss -Hltun "sport = :$1") ]]
}
start_dnsmasq() {
  cat > dnsmasq.conf
  dnsmasq --no-daemon --user=root --no-resolv --no-hosts --conf-file=dnsmasq.conf 2> dnsmasq.log &
  await listening 53
}
start_haproxy() {
  printf '%s\n' global 'maxconn 100' 'stats socket /tmp/api level admin' \
    defaults 'timeout connect 5s' 'timeout client 5s' 'timeout server 5s' "$(cat)" > haproxy.cfg
  haproxy -db -f haproxy.cfg 2> haproxy.log &
  await test -S api
}
haproxy_api() {
  socat -t 5 - UNIX-CONNECT:api <<< "$1"
}
resolved() {
  (($(haproxy_api 'show stat -1 4 -1' | grep -cvE '^#|^$|MAINT') >= $1))
}
start_nginx() {
  printf '%s\n' 'load_module /usr/lib/nginx/modules/ngx_stream_module.so;' \
    'daemon off; master_process off; user root; pid /tmp/nginx.pid; events {}' "stream { $(cat) }" > nginx.conf
  nginx -e stderr -c /tmp/nginx.conf 2> nginx.log &
  await test -s nginx.pid
}
SCRIPT

namespace_run() {
  cat "$WORK/prelude" - > "$WORK/$1/script"
  # shellcheck disable=SC2016
  PATH=$PATH:/usr/sbin timeout --foreground -s KILL 60 "${NAMESPACES[@]}" \
    sh -c 'mount --rbind /dev "$1/dev" && mount -t proc proc "$1/proc" && exec chroot "$1" /bin/bash /script' - "$WORK/$1" < /dev/null
}
