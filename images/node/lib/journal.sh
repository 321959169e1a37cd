#!/bin/sh
# Usage: journal.sh add|remove LINE...
# Updates the lab's journal under a lock, then prints it: one line per active change, oldest first.
set -eu
command=$1
shift
exec 9>> /lab/changes.lock
flock 9
touch /lab/changes
for line; do
  if [ "$command" = remove ]; then
    grep -vxFe "$line" /lab/changes > /lab/changes.new || true
    mv /lab/changes.new /lab/changes
  else
    grep -qxFe "$line" /lab/changes || printf '%s\n' "$line" >> /lab/changes
  fi
done
cat /lab/changes
