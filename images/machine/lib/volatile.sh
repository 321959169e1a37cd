#!/bin/bash
# Usage: volatile.sh list_obstacles|save|restore
# Looks after what a reboot discards and read-machine.sh does not print. See src/deploy/machines/reboot.ts.
set -eu
kept=/lab/machine/volatile

# report TEXT COMMAND...: prints the text if the command prints anything.
report() {
  [ -z "$("${@:2}" 2> /dev/null)" ] || echo "$1"
}

list_terminals() { ps -e -o tty= | sed -n /pts/p; }
list_mounts() { findmnt --list --noheadings --output TARGET | grep -vE '^/($|(dev|etc|fabric|lab|proc|run|sys|tmp)(/|$))'; }

# Prints what nothing could bring back. It loads no kernel module.
list_obstacles() {
  report 'an open terminal' list_terminals
  report 'a mounted file system' list_mounts
  report 'a loop device' find /sys/block/*/loop
  report 'a unit of systemd-run' find /run/systemd/transient -name '*.service'
  report 'rules of iptables-legacy' cat /proc/net/{ip,ip6,arp}_tables_names
  [ ! -d /sys/module/fou ] || report 'a FOU port' ip fou show
  [ ! -d /sys/module/xfrm_user ] || report 'an IPsec policy' ip xfrm policy
}

save() {
  mkdir -p $kept
  cut -d ' ' -f 1 /proc/modules > $kept/modules
  find /proc/sys/{fs,vm} /proc/sys/kernel/{hostname,msgm*,panic,pid_max,sem,shm*} -type f -perm -644 -exec grep -s '' {} + > $kept/sysctls || true
  # tar exits with 1 if a file changes while it is read.
  tar --create --file $kept/files.tar --directory / --warning=none --exclude={'*.pid','systemd-private-*'} \
    --exclude=run/{credentials,lab/management,lab/units,lock,log,systemd,user} tmp run || [ $? -eq 1 ]
}

restore() {
  tar --extract --file $kept/files.tar --directory / --skip-old-files
  while read -r module; do [ -d "/sys/module/$module" ] || modprobe "$module"; done < $kept/modules
  while IFS=: read -r path value; do
    [ "$(< "$path")" = "$value" ] || echo "$value" > "$path" || true
  done < $kept/sysctls
}

"$@"
