#!/bin/bash
# Waits until a script of keepalived has ended. Exits with 1 if none does in time.
#
#   await-script.sh SECONDS
set -eu
pids=$(pidof keepalived)

# Field 11 counts the page faults of the children that a process has waited for (proc_pid_stat(5), cminflt).
read_faults() {
  faults=
  for pid in $pids; do
    read -r -a fields < "/proc/$pid/stat"
    faults+=" ${fields[10]}"
  done
}

# Reading from a silent pipe sleeps without starting a process.
coproc { read -r; }
read_faults
initial=$faults
while [ "$faults" = "$initial" ]; do
  [ "$SECONDS" -le "$1" ] || exit 1
  read -r -t 0.02 -u "${COPROC[0]}" || true
  read_faults
done
