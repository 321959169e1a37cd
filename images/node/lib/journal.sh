#!/bin/sh
# Usage: journal.sh add|remove LINE...
# Updates the lab's journal under a lock, then prints it: one line per active change, oldest first.
set -eu
command=$1
shift
exec 9>> /lab/changes.lock
[ $# -eq 0 ] || flock 9
: >> /lab/changes
if [ "$command" = remove ]; then
  # Each line of the argument is a pattern.
  (IFS='
' && grep -vxFe "$*" /lab/changes > /lab/changes.new) || true
  mv /lab/changes.new /lab/changes
else
  for line; do
    if [ ! -s /lab/changes ] || ! grep -qxFe "$line" /lab/changes; then printf '%s\n' "$line" >> /lab/changes; fi
  done
fi
[ ! -s /lab/changes ] || exec cat /lab/changes
