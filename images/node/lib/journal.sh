#!/bin/sh
# journal.sh add|remove LINE...: adds lines to the lab's journal, or removes them, and prints what it has then: a line for each
# active change, the oldest first (src/plan/journal.ts). One process at a time writes to it.
set -eu
what=$1
shift
exec 9>> /lab/changes.lock
flock 9
touch /lab/changes
for line; do
  if [ "$what" = remove ]; then
    grep -vxFe "$line" /lab/changes > /lab/changes.new || true
    mv /lab/changes.new /lab/changes
  else
    grep -qxFe "$line" /lab/changes || printf '%s\n' "$line" >> /lab/changes
  fi
done
cat /lab/changes
