#!/bin/bash
# Usage: lock-lab.sh OWNER first|next
# Locks a lab, using a file in its fabric, for as long as stdin is open. The engine closes stdin when the caller exits
# for any reason, which passes the lock to the next waiter. Waiters also watch stdin and give up if their caller exits.
# Unfinished work is recorded in a file for the next owner. The creator of the fabric passes `first`; nobody else gets
# the lock before it.
set -e
owner=$1 turn=$2 reported_busy=
[ "$turn" = first ] || [ -e /lab/holder ] || {
  echo unbegun
  exit
}
exec 9>> /lab/hold
until flock -n 9; do
  [ "$reported_busy" ] || {
    reported_busy=1
    echo "busy $(cat /lab/holder)"
  }
  read -rt 0.1 || [ $? -gt 128 ] || exit 0
done
[ "$turn" != first ] || echo '*' > /lab/unfinished
echo "$owner" > /lab/holder
echo "held $(cat /lab/unfinished 2> /dev/null)"
while read -r command nodes; do
  case $command in
    begin)
      echo "$nodes" > /lab/unfinished
      echo begun
      ;;
    done)
      rm -f /lab/unfinished
      echo finished
      exit
      ;;
  esac
done
