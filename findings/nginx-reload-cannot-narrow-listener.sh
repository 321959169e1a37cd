#!/usr/bin/env bash
# Version: nginx 1.26.3 (Debian's 1.26.3-3+deb13u10).
# Behaviour: a reload cannot change `listen 80` to `listen VIP:80`, because the old socket is still open. The rest of the new file
#   is not applied either, although `nginx -t` and `nginx -s reload` both succeed.
# Guessed: a reload applies a file that `nginx -t` accepts while nginx runs.
# Seen: both commands exit with 0, only the error log has the failure, and clients get the old response.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie nginx=1.26.3-3+deb13u10 libnginx-mod-stream socat

seen=$(namespace_run root << 'SCRIPT'
ip address add 198.51.100.1/32 dev lo
start_nginx <<< 'server { listen 80; return old; }'
sed -i 's/listen 80; return old/listen 198.51.100.1:80; return new/' nginx.conf
nginx -e stderr -c /tmp/nginx.conf -t 2> /dev/null && echo valid
nginx -e stderr -c /tmp/nginx.conf -s reload 2> /dev/null && echo reloaded
await grep -o 'still could not bind' nginx.log
socat -u TCP:198.51.100.1:80 -
SCRIPT
)
expect "$seen" << 'SEEN'
valid
reloaded
still could not bind
old
SEEN
