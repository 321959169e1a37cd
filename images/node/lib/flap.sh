#!/bin/sh
# Flaps fabric ports. Runs in the fabric.
#
#   flap.sh on FLAG_FILE SECONDS PORT...   alternate between SECONDS down and SECONDS up
#   flap.sh off FLAG_FILE PORT...          stop, leaving the ports up
#
# The loop exits within one cycle after FLAG_FILE is removed.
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
    exec 9> "$flag_file.runs"
    flock -n 9 || exit 0
    while [ -e "$flag_file" ]; do
      set_ports down "$@"
      sleep "$pause_seconds"
      set_ports up "$@"
      sleep "$pause_seconds"
    done
    ;;
  off)
    rm -f "$flag_file"
    [ ! -e "$flag_file.runs" ] || flock -w 10 "$flag_file.runs" rm -f "$flag_file.runs"
    set_ports up "$@"
    ;;
esac
