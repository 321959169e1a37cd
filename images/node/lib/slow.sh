#!/bin/bash
# Slows programs down by keeping them suspended most of the time.
#
#   slow.sh on SECONDS PROGRAM...   suspend them for SECONDS at a time
#   slow.sh off PROGRAM...          resume them
set -eu
flag_file=/run/fault-slow

# Usage: list_pids PROGRAM...
list_pids() {
  "${0%/*}/program-pids.sh" "$@" > "$flag_file.new" || true
  mv "$flag_file.new" "$flag_file.pids"
}

read_pids() {
  read -d '' -ra pids < "$flag_file.pids" || true
}

command=$1
shift
case $command in
  on)
    touch "$flag_file"
    # The first pause begins here, so that an error fails the injection.
    list_pids "${@:2}"
    read_pids
    kill -s STOP "${pids[@]}"
    (setsid "$0" loop "$@" > /dev/null 2>&1 &)
    ;;
  loop)
    pause_seconds=$1
    shift
    exec 9>> "$flag_file.runs"
    flock -n 9 || exit 0
    echo $$ > "$flag_file.runs"
    # On an emulated CPU, the programs would have time to respond while another process starts. The loop therefore starts none.
    while sleep 1; do list_pids "$@"; done &
    lister=$!
    exec 8<> <(:)
    while [ -e "$flag_file" ]; do
      read_pids
      kill -s STOP "${pids[@]}" || true
      read -rt "$pause_seconds" -u 8 || true
      kill -s CONT "${pids[@]}" || true
      read -rt 0.01 -u 8 || true
    done
    kill $lister
    ;;
  off)
    rm -f "$flag_file"
    # The loop may be in a long sleep. Its process group holds the lock for as long as it runs.
    flock -n "$flag_file.runs" true || kill -s TERM -- "-$(cat "$flag_file.runs")" || true
    flock -w 10 "$flag_file.runs" rm -f "$flag_file.runs"
    list_pids "$@"
    read_pids
    kill -s CONT "${pids[@]}" || true
    ;;
esac
