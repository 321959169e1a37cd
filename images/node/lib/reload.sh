#!/bin/sh
# Replaces or restores a program's configuration and reloads it with SIGHUP.
#
#   reload.sh apply CONF PID_FILE [NEW]   back up CONF and replace it with NEW, if given
#   reload.sh restore CONF PID_FILE       restore the backup, if there is one
set -eu
command=$1 conf=$2 pid_file=$3 new=${4-}
backup=$conf.before-reload

replace() {
  cp -p "$1" "$conf.next"
  mv "$conf.next" "$conf"
}

case $command in
  apply)
    [ -e "$backup" ] || cp -p "$conf" "$backup"
    [ -z "$new" ] || replace "$new"
    kill -s HUP "$(cat "$pid_file")"
    ;;
  restore)
    [ -e "$backup" ] || exit 0
    replace "$backup"
    rm "$backup"
    # If the program has exited, it reads the file on its next start.
    [ ! -e "$pid_file" ] || kill -s HUP "$(cat "$pid_file")" || true
    ;;
esac
