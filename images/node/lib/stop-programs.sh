#!/bin/sh
# Stops a node's programs as a shutdown does: the supervised ones in order, then whatever a script has left running.
set -eu
svc status | while read -r program _; do svc stop "$program" < /dev/null || true; done
# On a blank node, systemd has stopped the programs, and only its own are left.
[ ! -d /run/systemd/system ] || exit 0
# shellcheck disable=SC2046 # one argument for each process
set -- $(pidof nodectl guest-init guest-watch | sed 's/[0-9]\+/-o &/g')
killall5 -15 "$@" || exit 0
for _ in $(seq 50); do
  # SIGCONT, to see whether any process is left.
  killall5 -18 "$@" || break
  sleep 0.1
done
