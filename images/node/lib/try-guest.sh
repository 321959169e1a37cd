#!/bin/sh
# Usage: try-guest.sh KERNEL MEGABYTES TIMEOUT_SECONDS SCRIPTS COMMAND...
# Prints a guest kernel's version. Succeeds if it boots in time and the capability probes in SCRIPTS pass. Each COMMAND
# loads a required module. If MEGABYTES includes huge pages (`1024,768`), the guest gets one NIC for a userspace
# driver.
set -eu
kernel=$1 megabytes=$2 timeout_seconds=$3 scripts=$4
shift 4
if [ ! -e "/lab/$kernel-release" ]; then
  printf '\nnot available for this architecture (%s)\n' "$(uname -m)"
  exit 1
fi
printf '%s\n' "$@" > /lab/modules
cat "/lab/$kernel-release"
echo "$kernel $megabytes" > /lab/kernel
: > /lab/guest
case $megabytes in
  *,*)
    ip link add eth0 type veth peer name far0
    ip link set far0 up
    echo 'tap eth0 1500 02:00:00:00:00:01 1' > /lab/guest
    ;;
esac
for file in sysctl.conf sysctl-links.conf ip.batch offload; do : > "/lab/$file"; done
echo 'link set lo up' > /lab/links.batch
# shellcheck disable=SC2086 # their paths, without spaces
cat $scripts > /lab/setup.sh
echo 'capability probe' > /lab/setup.name
nodectl init > /lab/console 2>&1 &
for _ in $(seq $((timeout_seconds * 20))); do
  if grep -q ready /lab/state 2> /dev/null; then exit 0; fi
  if grep -q failed /lab/state 2> /dev/null || ! kill -0 $! 2> /dev/null; then break; fi
  sleep 0.05
done
tail -n 5 /lab/console
exit 1
