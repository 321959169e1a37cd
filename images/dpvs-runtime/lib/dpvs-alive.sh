#!/bin/sh
# dpvs-alive.sh SECONDS PORT...: succeeds when DPVS responds within this time and these ports are up.
set -eu
patience=$1
shift
for port in "$@"; do
  timeout "$patience" dpip link show "$port" 2> /dev/null | grep -q '^    UP '
done
