#!/bin/sh
# Replaces or restores a program's configuration and reloads it with SIGHUP.
#
#   reload.sh apply CONF PID_FILE [NEW]   back up CONF and replace it with NEW, if given
#   reload.sh restore CONF PID_FILE       restore the backup, if there is one
set -eu
verb=$1 conf=$2 pid_file=$3 new=${4-}
kept=$conf.before-reload

replace() {
  cp -p "$1" "$conf.next"
  mv "$conf.next" "$conf"
}

case $verb in
  apply)
    [ -e "$kept" ] || cp -p "$conf" "$kept"
    [ -z "$new" ] || replace "$new"
    kill -s HUP "$(cat "$pid_file")"
    ;;
  restore)
    [ -e "$kept" ] || exit 0
    replace "$kept"
    rm "$kept"
    # If the program has exited, it reads the file on its next start.
    [ ! -e "$pid_file" ] || kill -s HUP "$(cat "$pid_file")" || true
    ;;
esac
