#!/bin/sh
# Usage: dump-checkers.sh
# Prints the age of keepalived's checker process in seconds, then the state of its health checkers, which it writes to a
# file on SIGUSR1 (keepalived(8)). Prints only the age if no file appears, and nothing if the process is not running.
set -eu

# `instance`, `use_pid_dir` and `net_namespace` move the PID file.
pid=$(cat /run/checkers*.pid /run/keepalived/checkers*.pid /run/keepalived/*/checkers*.pid 2> /dev/null) || :
ps -o etimes= -p "$pid" 2> /dev/null || exit 0
rm -f /tmp/keepalived_check*.data
kill -USR1 "$pid"
for _ in $(seq 100); do
  set -- /tmp/keepalived_check*.data
  # The file is complete once keepalived has closed it.
  if [ -s "$1" ] && [ -z "$(find "/proc/$pid/fd" -lname "$1" 2> /dev/null)" ]; then
    exec sed -n '/< Health checkers >/,$p;1p' "$1"
  fi
  sleep 0.02
done
