#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: reload_check_config also applies at startup. A file on which keepalived otherwise runs, with a notice that it
#   uses the default forwarding method, makes it exit.
# Guessed: no effect before the first reload, since keepalived.conf(5) describes only reloads.
# Seen: without the keyword, keepalived is still running after 5 s. With it, it exits with code 2.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
for keyword in '' reload_check_config; do
  printf '%s\n' 'global_defs {' "$keyword" '}' 'virtual_server 198.51.100.1 80 {' 'protocol TCP' 'lvs_sched rr' 'real_server 192.0.2.1 80 {' '}' '}' > tested
  timeout 5 keepalived --dont-fork --no-syslog --use-file "$PWD/tested" > /dev/null 2>&1
  echo "${keyword:-no keyword}: exit code $?"
done
GUEST
)
expect "$seen" << 'SEEN'
no keyword: exit code 124
reload_check_config: exit code 2
SEEN
