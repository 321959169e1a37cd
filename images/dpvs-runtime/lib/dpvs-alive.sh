#!/bin/sh
# dpvs-alive.sh SECONDS [PORT...]: succeeds when DPVS responds within this time and these ports are up.
set -eu
timeout_seconds=$1
shift
[ $# -gt 0 ] || exec timeout "$timeout_seconds" dpip link show > /dev/null 2>&1
for port in "$@"; do
  timeout "$timeout_seconds" dpip link show "$port" 2> /dev/null | grep -q '^    UP '
done
