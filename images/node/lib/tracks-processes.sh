#!/bin/sh
# Usage: tracks-processes.sh PID
# Succeeds if the configuration of a keepalived process has vrrp_track_process. It searches /etc/keepalived, the files on its
# command line, and those that it is reading.
PATH=/usr/bin
process=/proc/$1
set -- "$process/root/etc/keepalived"
for file in $(tr '\0=' '[\n*]' < "$process/cmdline" | sed 1d | grep '^/'); do set -- "$@" "$process/root$file"; done
for file in "$process"/fd/*; do [ ! -f "$file" ] || set -- "$@" "$file"; done
grep -Rqs -D skip '^[^#!]*vrrp_track_process' "$@"
