#!/bin/sh
# Waits until DPVS responds, within the timeout of its service. Then runs, once, the commands that a restore script has left.
set -eu
until [ -S /run/dpvs.ipc ] && "${0%/*}/dpvs-alive.sh" 10; do
  kill -0 "$MAINPID"
  sleep 1
done
[ -e /run/dpvs.restore ] || exit 0
commands=$(cat /run/dpvs.restore)
rm /run/dpvs.restore
bash -efxc "$commands"
