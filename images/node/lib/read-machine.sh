#!/bin/bash
# Usage: read-machine.sh defaults|network|programs|read_history|others|files|list_packages|services [FOLDER...]
# Prints a part of a node's state, in sections that begin with a line `@@ NAME`. See src/deploy/machines/state.ts.
# It loads no kernel module. `files` and `services` need a blank node.
# `files` is started outside the guest, where it is much faster than under QEMU.
set -eu
state=/lab/machine

section() {
  printf '\n@@ %s\n' "$1"
  "${@:2}"
}

# A kernel that a node shares with the host may have it built in.
has_nftables() {
  [ -d /sys/module/nf_tables ] || { [ ! -e /lab/guest ] && [ -z "${LAB_VIRTUAL_TIME-}" ] && nft list tables &> /dev/null; }
}

read_sysctls() {
  # Some cannot be read until they are set.
  find /proc/sys/net -type f -perm -600 -exec grep -s '' {} + || true
}

# In a guest with virtual time, those that this node has asked for. See log-modprobe.sh.
list_modules() {
  if [ -n "${LAB_VIRTUAL_TIME-}" ]; then cat /run/lab/modules; else cat /proc/modules; fi 2> /dev/null || true
}

defaults() { section default-sysctls read_sysctls; }

network() {
  section links ip -json -details address
  for family in 4 6; do
    section routes$family ip -$family -oneline route show table all
    section rules$family ip -$family rule
  done
  section neighbours ip neighbour show nud permanent
  section namespaces ip netns
  section qdiscs tc qdisc
  section sysctls read_sysctls
  section modules list_modules
  [ ! -e /run/lab/late-modules ] || section late-modules cat /run/lab/late-modules
  if [ -e /proc/net/ip_vs ]; then
    section ipvs-table ipvsadm -Sn
    section ipvs-timeouts ipvsadm -L --timeout
    section ipvs-daemons ipvsadm -L --daemon
  fi
  if [ -d /sys/module/ip_set ] && command -v ipset > /dev/null; then section ipset ipset save; fi
  has_nftables || return 0
  for tool in iptables ip6tables; do section $tool $tool-save; done
  if nft list tables arp | grep -q .; then section arptables arptables-save; fi
  section nft nft --stateless list ruleset
}

# Prints the folder and the arguments of each daemon that was started from a shell, separated by tabs.
list_daemons() {
  # One whose shell is still open counts if it listens.
  pids=$(ps -e -o pid=,ppid=,unit=,comm= | awk -v sockets="$(ss -Hlntup | xargs)" '
    { name[$1] = $4 }
    $3 != "init.scope" || $4 ~ /^(guest-init|guest-watch|nodectl|timeout)$/ { next }
    $2 == 1 || name[$2] == "bash" && index(sockets, "pid=" $1 ",") { print $1 }')
  for pid in $pids; do
    printf '%s\t%s\n' "$(readlink "/proc/$pid/cwd")" "$(tr '\0\n' '\t\r' < "/proc/$pid/cmdline")"
  done
}

# Prints the path of each file in these folders, and its content in base64.
encode_files() {
  [ $# -gt 0 ] || return 0
  find -L "$@" -type f -size -1024k 2> /dev/null | while read -r path; do
    printf '%s\t%s\n' "$path" "$(base64 -w 0 "$path")"
  done
}

# Prints `UNIT DELAY` for each running service that systemd restarts after SIGKILL (systemd.service(5), Restart=).
list_restarts() {
  units=(/sys/fs/cgroup/system.slice/*.service)
  systemctl show --property Id,Restart,RestartUSec -- "${units[@]##*/}" | awk -v RS= -F '[=\n]' '{
    for (i = 1; i < NF; i += 2) unit[$i] = $(i + 1)
    if (unit["Restart"] ~ /^(always|on-failure|on-abnormal|on-abort)$/) print unit["Id"], unit["RestartUSec"]
  }'
}

services() {
  section links ip -json -details address
  section units systemctl list-units --type=service --all --plain --no-legend --full
  section enabled find /etc/systemd/system/*.target.wants /etc/rc3.d -type l -printf '%f\n'
  section restarts list_restarts
  section processes ps -e -o pid=,unit:99=,comm=
  section listeners ss -Hlntup
  section commands ps -e -ww -o unit:99=,args=
  section contents encode_files "$@"
  [ ! -s /run/frr/zebra.pid ] || section frr vtysh -c 'show running-config'
  [ ! -d /sys/module/nf_tables ] || section nft nft list tables
  [ -e /proc/net/ip_vs ] || return 0
  section ipvs-table ipvsadm -Sn
  section ipvs-timeouts ipvsadm -L --timeout
  section ipvs-sysctls sysctl net.ipv4.vs
}

programs() {
  section hostname uname -n
  section processes ps -e -o pid=,unit:99=,comm=
  section listeners ss -Hlntup
  [ ! -f /etc/frr/frr.conf ] || section frr-file cat /etc/frr/frr.conf
  [ ! -s /run/frr/zebra.pid ] || section frr vtysh -c 'show running-config'
  [ -d /run/systemd/system ] || return 0
  section units systemctl list-units --type=service --all --plain --no-legend --full
  section enabled find /etc/systemd/system/*.target.wants /etc/rc3.d -type l -printf '%f\n'
  [ ! -e /run/lab/firewalld ] || section firewalld cat /run/lab/firewalld
  section daemons list_daemons
}

# Prints the Unix time at which a process started. The kernel counts it in hundredths of a second (proc_pid_stat(5)).
print_start_time() {
  # Both clocks are read before awk starts, which can take longer than a daemon does after an edit.
  read -r uptime _ < /proc/uptime
  awk -v now="$EPOCHREALTIME" -v uptime="$uptime" '{ printf "%.2f\n", now - uptime + $22 / 100 + 0.05 }' "/proc/$1/stat"
}

# print_load_time NAME PID: prints the Unix time at which a program last read its files with success.
print_load_time() {
  print_start_time "$2"
  case $1 in
    # These start new workers, and keep the old ones if a reload fails. Apache replaces even its oldest one.
    haproxy | nginx) print_start_time "$(pgrep -nxP "$2" "$1" || echo "$2")" ;;
    apache2) print_start_time "$(pgrep -oxP "$2" "$1" || echo "$2")" ;;
    # With autoreload, only its own log shows a reload. That has whole seconds.
    ldirectord)
      sed -nE "s/^\[([^|]*)\|.*\|$2\] (Added|Changed) virtual server.*/\1 1 second/p" /var/log/ldirectord*.log | tail -n 1 | date -f - +%s
      journalctl --quiet "_PID=$2" --grep '(Added|Changed) virtual server' --lines 1 --output short-unix | cut -d ' ' -f 1
      ;;
    *) journalctl --quiet --unit "$1" --grep '(?i)reload|reconfigur' --lines 1 --output short-unix | awk '!/[Ff]ail/ { print $1 }' ;;
  esac
}

# Prints those of the paths on stdin that have changed since a Unix time.
select_newer() {
  # shellcheck disable=SC2185 # the paths come from -files0-from
  tr '\n' '\0' | find -L -files0-from - -maxdepth 0 -newerct "@$1" 2> /dev/null || true
}

# Prints the main PID of each service that has unit files or environment files in /etc, followed by these. Only a restart applies them.
list_unit_files() {
  units=(/sys/fs/cgroup/system.slice/*.service)
  systemctl show --property MainPID,FragmentPath,DropInPaths,EnvironmentFiles -- "${units[@]##*/}" | awk -v RS= -F '[= \n]' '{
    paths = ""
    for (i = 1; i <= NF; i++) if ($i == "MainPID") pid = $(i + 1); else if ($i ~ /^\/etc\//) paths = paths " " $i
    if (pid > 0 && paths) print pid paths
  }'
}

# resolve_paths FOLDER: prints the files that the words on stdin name, absolutely or from a folder, and its subfolders that they list.
resolve_paths() {
  folder=$1
  set -o noglob
  # shellcheck disable=SC2046 # `read` would make a system call for each byte
  set -- $(cat)
  set +o noglob
  for word; do
    case $word in /dev/* | /proc/* | /sys/* | /run/* | /var/run/* | /var/lock/* | /var/log/* | *log | *.pid | \* | . | .. | .\** | /\*) continue ;; esac
    [[ $word == /* ]] || word=$folder/$word
    if [[ $word == "$folder"/?* && -d $word ]]; then word="${word%/}/*"; fi
    if [[ $word == "$folder"/*/*\** ]]; then echo "${word%/*}"; fi
    for path in $word; do [ ! -f "$path" ] || echo "$path"; done
  done
}

# list_main_files NAME PID: prints a program's arguments, the files that are named after it, and those in its folder that an include
# or a list could name.
list_main_files() {
  directory=$(readlink "/proc/$2/cwd")
  tr '\0 =' '\n' < "/proc/$2/cmdline" | sed -E "s|^[^/]|${directory%/}/&|"
  # The files in a folder such as sysctl.d are another program's, whatever their names.
  find -L /etc /etc/ha.d /usr/local/etc -regextype posix-extended -mindepth 1 -maxdepth 2 -name '*.d' -prune \
    -o -regex ".*/$1\.(conf|cf|cfg|ini|json|toml|ya?ml)" -print || true
  echo "/etc/default/$1"
  find -L {,/usr/local}/etc/"$1"{,.d} -regextype posix-extended -regex '.*\.(conf|cf|map|lst|pem|crt|key)' || true
}

# list_inputs NAME PID: prints the paths that a program may read when it starts: its configuration, and whatever that names.
list_inputs() {
  paths=$(list_main_files "$@" | resolve_paths "/etc/$1" | sort -u) previous=
  while [ "$paths" != "$previous" ]; do
    previous=$paths
    # keepalived watches the `file` of a track_file itself.
    words=$(grep -E '\.(conf|cf|cfg|inc|lst)$|(-enabled|\.d)/' <<< "$paths" | xargs -rd '\n' grep -shvE '^\s*([#!]|file\s)' |
      tr -cs '[:alnum:]._/@+*-' '\n' | sort -u)
    paths=$({ echo "$paths"; resolve_paths "/etc/$1" <<< "$words"; } | sort -u)
  done
  echo "$paths"
  if awk '!/^(#|127\.|::1)/ { for (i = 2; i <= NF; i++) print $i }' /etc/hosts | grep -qxF -e "${words-}"; then echo /etc/hosts; fi
}

# Prints the PID and the name of the main process of each of the user's daemons: those that have no parent, that listen, or that
# are named like a service. FRR is asked for its configuration instead, and a database changes its own files.
list_main_processes() {
  services=(/usr/lib/systemd/system/*.service)
  ps -e -o pid=,ppid=,unit:99=,comm= | awk -v sockets="$(ss -Hlntup | xargs)" -v services=" ${services[*]##*/} " '
    { name[$1] = $4; parent[$1] = $2 }
    $3 ~ /^(-$|systemd-|user@|(cron|dbus|frr|ssh|mariadb|redis-server)\.|postgresql)/ || $4 ~ /^(guest-init|guest-watch|nodectl|sudo|timeout)$/ { next }
    $2 == 1 || index(sockets, "pid=" $1 ",") || index(services, " " $4 ".service ") { daemons[$1] }
    END { for (pid in daemons) if (name[parent[pid]] != name[pid]) print pid, name[pid] }'
}

# Prints the files that have changed since their program last read them, and the folders that have lost one.
list_unloaded_files() {
  # In virtual time, nobody can have edited one, and the files of an image may be from the future.
  [ -z "${LAB_VIRTUAL_TIME-}" ] || return 0
  list_main_processes | while read -r pid name; do
    list_inputs "$name" "$pid" | select_newer "$(print_load_time "$name" "$pid" | sort -n | tail -n 1)"
  done 2> /dev/null
  list_unit_files | while read -r pid paths; do
    select_newer "$(print_start_time "$pid")" <<< "${paths// /$'\n'}"
  done
}

# Prints the programs that a configuration file names, and that are in a folder which a boot empties.
list_volatile_scripts() {
  grep -rIohE '/(tmp|run|var/run)/[[:alnum:]._/-]+' /etc/{keepalived,haproxy,systemd/system,cron.d,crontab,rc.local} 2> /dev/null |
    sort -u | xargs -rI {} find {} -maxdepth 0 -type f \( -executable -o -name '*.sh' \) 2> /dev/null || true
}

# What is needed only once, from the original of a copy or of a saved lab.
read_history() {
  # A unit that has never run, such as keepalived without its file, was not stopped by anyone.
  section stopped journalctl --quiet --output cat --output-fields UNIT JOB_TYPE=stop
  section unloaded-files list_unloaded_files
  section volatile-scripts list_volatile_scripts
  section contents encode_files "$@"
}

# report TEXT COMMAND...: prints the text if the command prints anything.
report() {
  [ -z "$("${@:2}" 2> /dev/null)" ] || echo "$1"
}

list_mounts() { findmnt --list --noheadings --output TARGET | grep -vE '^/($|(dev|etc|fabric|lab|proc|run|sys|tmp|usr/lib/modules)(/|$))'; }

list_tc_filters() {
  for device in $(tc qdisc | awk '$2 == "clsact" || $2 == "ingress" { print $5 }'); do
    for direction in ingress egress; do tc filter show dev "$device" $direction; done
  done
}

list_own_triggers() {
  for file in /etc/systemd/system/*.{timer,path}; do
    if [ -f "$file" ] && systemctl is-active --quiet "${file##*/}"; then echo "the active unit ${file##*/}"; fi
  done
}

list_outdated_units() {
  units=(/sys/fs/cgroup/system.slice/*.service)
  systemctl show --value --property NeedDaemonReload -- "${units[@]##*/}" | grep -x yes
}

list_vrrp_faults() {
  journalctl --quiet --unit keepalived --invocation 0 --output cat --grep 'Entering \w+ STATE' 2> /dev/null |
    awk '{ state[$1] = $3 } END { for (name in state) if (state[name] == "FAULT") print "a VRRP instance " name " in the FAULT state" }'
}

# ask_haproxy SOCKET COMMAND: the master's socket passes a command to a worker only after a prefix (management guide, section 9.4).
ask_haproxy() {
  if [[ $1 == *master* ]]; then set -- "$1" "@1 $2"; fi
  socat -t 1 - "UNIX-CONNECT:$1" <<< "$2" 2> /dev/null || true
}

# Prints what HAProxy's runtime API can change: the state, weight, limit and address of each server, and the patterns from files.
describe_haproxy() {
  socket=$1
  # The columns are those of the management guide, section 9.1. Type 2 is a server.
  ask_haproxy "$socket" 'show stat' | awk -F , '
    NR == 1 { for (i = 1; i <= NF; i++) column[$i] = i; next }
    NF < 2 { next }
    { name = "HAProxy with " $1 "/" $2; status = $column["status"] }
    status ~ /^(MAINT|DRAIN|STOP|PAUSED)$/ { print name " in the state " status }
    $column["type"] != 2 { next }
    { print name " at " $column["addr"] }
    !$column["check_rise"] { print name " unchecked" }
    "uweight" in column { print name " at weight " $column["uweight"] }
    $column["slim"] { print name " at maxconn " $column["slim"] }'
  for kind in acl map; do
    for file in $(ask_haproxy "$socket" "show $kind" | awk -F '[()]' '/^[0-9-]+ \(\// { print $2 }'); do
      echo "HAProxy with the same entries of $file (checksum $(ask_haproxy "$socket" "show $kind $file" | cut -d ' ' -f 2- | cksum | cut -d ' ' -f 1))"
    done
  done
}

list_haproxy_state() {
  # The socket from which it logs has no path.
  for path in $(ss -Hlxp | awk '/"haproxy"/ && $5 ~ /^\// { sub(/\.[0-9]+\.tmp$/, "", $5); print $5 }'); do
    describe_haproxy "$path"
  done | sort -u
}

list_pacemaker_attributes() { cibadmin --query --scope status | grep -E 'name="(fail-count-[^"]*" value="[^0]|standby" value="(on|true))'; }

# Names the state that no other section has, and that no command repeats in a copy.
others() {
  echo '@@ others'
  report 'a mounted file system' list_mounts
  report 'a unit of systemd-run' find /run/systemd/transient -name '*.service'
  report 'an edited unit that systemd has not loaded' list_outdated_units
  report 'rules of iptables-legacy' cat /proc/net/{ip,ip6,arp}_tables_names
  report 'a tc filter' list_tc_filters
  [ ! -d /sys/module/fou ] || report 'a FOU port' ip fou show
  [ ! -d /sys/module/xfrm_user ] || report 'an IPsec policy' ip xfrm policy
  list_own_triggers
  processes=$(ps -e -o stat=,comm=)
  awk '$1 ~ /^T/ { print "a stopped " $2 " process" }' <<< "$processes"
  [[ $processes != *' keepalived'* ]] || list_vrrp_faults
  [[ $processes != *' haproxy'* ]] || list_haproxy_state
  [[ $processes != *' pacemakerd'* ]] || report "a fail count or a standby in Pacemaker's status" list_pacemaker_attributes
}

# Prints the packages that were asked for, and those that are only there because they were recommended.
list_packages() {
  apt-mark showmanual
  apt-get --simulate -oAPT::AutoRemove::{Recommends,Suggests}Important=false autoremove | awk '$1 == "Remv" { print $2 }'
}

# apt takes seconds to list them, so it is asked only once its records have changed.
list_new_packages() {
  cache=$state/packages-$(cat /var/lib/dpkg/status /var/lib/apt/extended_states | md5sum | cut -c 1-32)
  if [ ! -e "$cache" ]; then
    list_packages | sort > "$cache.$$"
    mv "$cache.$$" "$cache"
  fi
  comm -13 <(sort $state/packages) "$cache"
}

files() {
  # Only the guest can read its disk.
  if [ -e $state/disk ] && [ ! -d $state/layers/upper ]; then exec nodectl exec -- "$0" files < /dev/null; fi
  section files "${0%/*}/list-changes.py"
  section packages list_new_packages
  for file in passwd group; do section $file comm -13 <(sort $state/$file) <(sort /etc/$file); done
  section installed find /var/lib/dpkg/status -newer $state/saved
  section shadow cat /etc/shadow
}

# A node has one CPU, and the scripts that keepalived tracks must not time out.
[ ! -e /lab/guest ] || renice --priority 10 $$ > /dev/null
"$@"
