#!/bin/bash
# Installed as svc, through which faults and `lab inspect` reach a node's programs. Here, those are systemd's services.
set -eu
shopt -s nullglob
# A unit that has tried to restart a disabled program has used up its start limit.
[ "${1-}" != start ] || systemctl reset-failed -- "${2-}" 2> /dev/null || true
[ "${1-}" = status ] || exec systemctl "$@"
# A service that has been seen to run stays in the list, so that healing a fault starts it again.
cd /run/lab/units
for path in /sys/fs/cgroup/system.slice/*.service; do
  case ${path##*/} in systemd-* | dbus.* | polkit.*) ;; *) : > "${path##*/}" ;; esac
done
if [ $# -gt 1 ]; then set -- "$2"; else set -- *; fi
[ $# -eq 0 ] || systemctl show --property Id,MainPID,ExecMainStatus,ActiveState -- "$@" | awk -v RS= -F '[=\n]' '{
  for (i = 1; i < NF; i += 2) unit[$i] = $(i + 1)
  sub(/\.service$/, "", unit["Id"])
  print unit["Id"], unit["MainPID"] ? "running " unit["MainPID"] : unit["ActiveState"] == "active" ? "active" : "ended " unit["ExecMainStatus"]
}'
