#!/bin/sh
# Flaps fabric ports. Runs in the fabric.
#
#   flap.sh on FLAG_FILE SECONDS PORT...   alternate between SECONDS down and SECONDS up
#   flap.sh off FLAG_FILE PORT...          stop, leaving the ports up
set -eu

set_ports() {
  state=$1
  shift
  for port; do ip link set "$port" "$state"; done
}

command=$1 flag_file=$2
shift 2
case $command in
  on)
    touch "$flag_file"
    (setsid "$0" loop "$flag_file" "$@" > /dev/null 2>&1 &)
    ;;
  loop)
    pause_seconds=$1
    shift
    exec 9>> "$flag_file.runs"
    flock -n 9 || exit 0
    echo $$ > "$flag_file.runs"
    while [ -e "$flag_file" ]; do
      set_ports down "$@"
      sleep "$pause_seconds"
      set_ports up "$@"
      sleep "$pause_seconds"
    done
    ;;
  off)
    rm -f "$flag_file"
    # The loop may be in a long sleep. Its process group holds the lock for as long as it runs.
    flock -n "$flag_file.runs" true || kill -s TERM -- "-$(cat "$flag_file.runs")" || true
    flock -w 10 "$flag_file.runs" rm -f "$flag_file.runs"
    set_ports up "$@"
    ;;
esac
