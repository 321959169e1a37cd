#!/bin/sh
# Usage: watch-table.sh MARKER COMMAND...
# Polls COMMAND. Whenever its output changes, prints a timestamp in microseconds, the output and a MARKER line. Every
# half second, prints `looked MS`: the longest gap between polls in that period. Exits with its caller.
set -eu
marker=$1
shift

# Sets `now_cs` to the uptime in centiseconds without forking.
read_clock() {
  read -r now_cs _ < /proc/uptime
  now_cs=${now_cs%.*}${now_cs#*.}
}

last=$marker max_gap_cs=0
read_clock
previous_cs=$now_cs reported_cs=$now_cs
while :; do
  output=$("$@" 2> /dev/null) || output=$last # a failed query does not mean that the table is empty
  read_clock
  [ $((now_cs - previous_cs)) -le "$max_gap_cs" ] || max_gap_cs=$((now_cs - previous_cs))
  previous_cs=$now_cs
  if [ "$output" != "$last" ]; then
    printf '%s\n%s\n%s\n' "$(date +%s%6N)" "$output" "$marker"
    last=$output
  fi
  if [ $((now_cs - reported_cs)) -ge 50 ]; then
    echo "looked $((max_gap_cs * 10))"
    reported_cs=$now_cs max_gap_cs=0
  fi
  sleep 0.02
done
