#!/bin/bash
# Slows programs down by keeping them suspended most of the time.
#
#   slow.sh on SECONDS PROGRAM...   suspend them for SECONDS at a time
#   slow.sh off PROGRAM...          resume them
set -eu
flag_file=/run/fault-slow

# Usage: list_pids PROGRAM...
list_pids() {
  read -d '' -ra pids < <("${0%/*}/program-pids.sh" "$@") || true
}

command=$1
shift
case $command in
  on)
    touch "$flag_file"
    (setsid "$0" loop "$@" > /dev/null 2>&1 &)
    ;;
  loop)
    pause_seconds=$1
    shift
    exec 9>> "$flag_file.runs"
    flock -n 9 || exit 0
    echo $$ > "$flag_file.runs"
    while [ -e "$flag_file" ]; do
      list_pids "$@"
      kill -s STOP "${pids[@]}" || true
      sleep "$pause_seconds"
      kill -s CONT "${pids[@]}" || true
      sleep 0.01
    done
    ;;
  off)
    rm -f "$flag_file"
    # The loop may be in a long sleep. Its process group holds the lock for as long as it runs.
    flock -n "$flag_file.runs" true || kill -s TERM -- "-$(cat "$flag_file.runs")" || true
    flock -w 10 "$flag_file.runs" rm -f "$flag_file.runs"
    list_pids "$@"
    kill -s CONT "${pids[@]}" || true
    ;;
esac
