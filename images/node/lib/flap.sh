#!/bin/sh
# Flaps fabric ports. Runs in the fabric.
#
#   flap.sh on FLAG_FILE MODE SECONDS PORT...   alternate between SECONDS down and SECONDS up
#   flap.sh off FLAG_FILE MODE PORT...          stop, leaving the ports up
#
# MODE is `carrier` to take the ports down, or `forwarding` to only block them, which the node does not notice.
set -eu

# The states of a bridge port, from bridge(8). The kernel would enable a disabled port again at once, because it has carrier.
LISTENING=1
FORWARDING=3

# Usage: set_ports up|down PORT...
set_ports() {
  case $mode,$1 in
    carrier,*) setting=$1 ;;
    *,up) setting="type bridge_slave state $FORWARDING" ;;
    *,down) setting="type bridge_slave state $LISTENING" ;;
  esac
  shift
  for port; do echo "link set $port $setting"; done | ip -batch -
}

require_blocked() {
  for port; do
    [ "$(cat "/sys/class/net/$port/brport/state")" != "$FORWARDING" ] || { echo "$port still forwards frames" >&2; return 1; }
  done
}

command=$1 flag_file=$2 mode=$3
shift 3
case $command in
  on)
    touch "$flag_file"
    # The first change is made here, so that an error fails the injection.
    (shift && set_ports down "$@" && require_blocked "$@")
    (setsid "$0" loop "$flag_file" "$mode" "$@" > /dev/null 2>&1 &)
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
