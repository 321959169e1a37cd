#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: FILE_CHECK always adds the file's value to the weight of its real server. keepalived.conf(5) says that it does so
#   with `dynamic`, but that keyword is unknown.
# Guessed: the value changes the weight only with `dynamic`.
# Seen: "Unknown keyword 'dynamic'", and the value 3 turns weight 5 into 8 with or without it.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
echo 3 > /run/load
service() {
  printf '%s\n' "virtual_server 198.51.100.1 $1 {" 'protocol TCP' 'lvs_sched wrr' 'lvs_method NAT' \
    'real_server 192.0.2.1 80 {' 'weight 5' 'FILE_CHECK {' 'track_file load' "${@:2}" '}' '}' '}'
}
start_keepalived < <(printf '%s\n' 'track_file load {' 'file /run/load' '}'; service 80; service 81 dynamic)
await_servers 2
grep -o 'Unknown keyword.*' log
ipvsadm-save -n | grep '^-a' | sort
GUEST
)
expect "$seen" << 'SEEN'
Unknown keyword 'dynamic'
-a -t 198.51.100.1:80 -r 192.0.2.1:80 -m -w 8
-a -t 198.51.100.1:81 -r 192.0.2.1:80 -m -w 8
SEEN
