#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: --config-test fails for a virtual server that relies on the default forwarding method, which keepalived.conf(5) gives as NAT.
#   The exit code is 5, which keepalived(8) assigns to scripts without script security. This file has no script.
#   reload_check_config applies the same test at startup, so keepalived then exits on that file.
# Guessed: exit code 0, since keepalived(8) says that only errors make the test fail. No effect of reload_check_config before
#   the first reload, since keepalived.conf(5) describes only reloads.
# Seen: 0 with `lvs_method NAT`, and 5 without it. Started with the second file, keepalived forwards by NAT (-m).
#   It is still running after 5 s, but with reload_check_config it exits with code 2.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
for method in 'lvs_method NAT' ''; do
  printf '%s\n' 'virtual_server 198.51.100.1 80 {' 'protocol TCP' 'lvs_sched rr' "$method" 'real_server 192.0.2.1 80 {' '}' '}' > tested
  keepalived --config-test --use-file "$PWD/tested"
  echo "${method:-no method}: exit code $?"
done
for keyword in '' reload_check_config; do
  printf '%s\n' 'global_defs {' "$keyword" '}' | cat - tested > started
  timeout 5 keepalived --dont-fork --no-syslog --use-file "$PWD/started" > /dev/null 2>&1
  echo "${keyword:-no keyword}: exit code $?"
done
ipvsadm -C
start_keepalived < tested
await_servers 1
ipvsadm-save -n | grep '^-a'
GUEST
)
expect "$seen" << 'SEEN'
lvs_method NAT: exit code 0
Virtual server [198.51.100.1]:tcp:80: no forwarding method set, setting default NAT
no method: exit code 5
no keyword: exit code 124
reload_check_config: exit code 2
-a -t 198.51.100.1:80 -r 192.0.2.1:80 -m -w 1
SEEN
