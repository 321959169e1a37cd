#!/bin/sh
# Usage: program-pids.sh PROGRAM...
# Prints the IDs of the programs' live processes. A supervised program consists of its session and the descendants of
# that. Any other is found by its process name.
set -eu
for program; do
  status=$(svc status "$program" 2> /dev/null) || true
  case $status in
    *' running '* | *' starting '*) ;;
    *)
      pidof "$program" || true
      continue
      ;;
  esac
  # The scripts that keepalived runs have their own process groups, and outlive it (KillMode=process in its unit file).
  if [ "$program" = keepalived ]; then
    pgrep -g "${status##* }" || true
    continue
  fi
  ps -e -o pid=,ppid=,sid=,state= | awk -v leader="${status##* }" '
    $4 != "Z" { parent[$1] = $2; session[$1] = $3 }
    END {
      for (pid in parent) {
        for (p = pid; p in parent && session[p] != leader;) p = parent[p]
        if (p in parent) print pid
      }
    }'
done
