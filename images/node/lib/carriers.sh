#!/bin/sh
# Runs in the container, and passes the carrier of its links on to the guest kernel. The guest's interface N is attached to the
# bridge wireN. Its state, `on` or `off`, is kept in /lab/carrier-N, and applied by QEMU's monitor or else by set-carrier.sh.
set -eu
monitor=/dev/shm/monitor.in

update() {
  for link in /sys/class/net/wire*/brif/*; do
    case ${link##*/} in tap*) continue ;; esac
    number=${link#/sys/class/net/wire} number=${number%%/*}
    state=off previous=on
    if read -r carrier < "/sys/class/net/${link##*/}/carrier" && [ "$carrier" = 1 ]; then state=on; fi
    [ ! -e "/lab/carrier-$number" ] || read -r previous < "/lab/carrier-$number"
    [ "$state" != "$previous" ] || continue
    echo "$state" > "/lab/carrier-$number"
    if [ -p $monitor ]; then
      echo "set_link n$number $state" > $monitor
    else
      # A blank node that is rebooting reads the file.
      nodectl exec -- "${0%/*}/set-carrier.sh" "$number" "$state" < /dev/null || true
    fi
  done
}

# It reads the current state at each event, so it cannot fall behind a link that flaps.
ip -oneline monitor link | while read -r _; do update; done
