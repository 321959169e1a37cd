#!/bin/sh
# Usage: watch-table.sh MARKER COMMAND...
# Polls COMMAND. Whenever its output changes, prints a timestamp in microseconds, the output and a MARKER line. Every
# half second, prints `looked MS`: the longest gap between polls in that period. Exits with its caller.
set -eu
marker=$1
shift

# Sets `now_cs` to the uptime in centiseconds without forking.
clock() {
  read -r at _ < /proc/uptime
  at=${at%.*}${at#*.}
}

last=$marker gap=0
clock
before=$at said=$at
while :; do
  now=$("$@" 2> /dev/null) || now=$last # a failed query does not mean that the table is empty
  clock
  [ $((at - before)) -le "$gap" ] || gap=$((at - before))
  before=$at
  if [ "$now" != "$last" ]; then
    printf '%s\n%s\n%s\n' "$(date +%s%6N)" "$now" "$marker"
    last=$now
  fi
  if [ $((at - said)) -ge 50 ]; then
    echo "looked $((gap * 10))"
    said=$at gap=0
  fi
  sleep 0.02
done
