#!/bin/bash
# The setup script of a blank node. Starts systemd. At the first boot, it runs the node's `restore` script, which calls
# start_systemd. A copy only boots, because lvslab compares that with the original.
set -eu
state=/lab/machine
# Each process is expensive on an emulated CPU.
if [ -e /lab/guest ] && [ ! -e $state/disk ]; then poll_seconds=2; else poll_seconds=0.2; fi

start_systemd() {
  [ ! -S /run/systemd/private ] || return 0
  [ ! -e /etc/static-hostname ] || cat /etc/static-hostname > /etc/hostname
  kill -s USR1 1
  # The node's boot timeout ends these waits.
  until [ -S /run/systemd/private ] && [ -d /run/log/journal ]; do sleep $poll_seconds; done
  # The time of a log line is when it is read, so the journal is followed while the services start.
  (exec -a svc nodectl start journal)
  systemctl is-system-running --quiet --wait || true
  rm -f /run/lab/restoring
}

# The guest has one CPU, which a real-time process such as corosync could keep for 950 ms at a time. This gives the others
# their 50 ms in every 100 (kernel/sched/deadline.c, since Linux 6.12).
period=/sys/kernel/debug/sched/fair_server/cpu0/period
if grep -qw debugfs /proc/filesystems && mount -t debugfs debugfs /sys/kernel/debug 2> /dev/null && [ -e $period ]; then echo 100000000 > $period || true; fi

# User-Mode Linux knows nothing of a carrier until it is set. A link may also have been cut before a reboot.
if [ -e $state/disk ]; then
  for number in $(seq "$(wc -l < /lab/guest)"); do
    "${0%/*}/set-carrier.sh" "$number" off
    "${0%/*}/set-carrier.sh" "$number" "$(cat "/lab/carrier-$number" 2> /dev/null || echo on)"
  done
fi

mkdir -p /run/lab/units
if [ -d /lab/copy ]; then
  "${0%/*}/forget-modules.sh"
  start_systemd
  exit
fi

# The oldest child of lvslab's init is its agent, which has the management link.
[ ! -e /lab/guest ] || ln -s "/proc/$(pgrep -oP "$(pgrep -xP 1 guest-init)")/ns/net" /run/lab/management
# What the user has typed is the difference from this. Some defaults depend on the memory, which varies from boot to boot.
/usr/lib/systemd/systemd-sysctl /usr/lib/sysctl.d/*.conf || true
"${0%/*}/read-machine.sh" defaults > $state/initial-network
/usr/lib/systemd/systemd-sysctl || true
"${0%/*}/read-machine.sh" network >> $state/initial-network
if [ -e $state/saved ]; then
  start_systemd
else
  touch /run/lab/restoring
  trap 'echo "line $LINENO of the restore script failed: $BASH_COMMAND"' ERR
  # shellcheck source=/dev/null
  . /lab/restore.sh
  start_systemd
  cp /lab/restore.sh $state/saved
fi
