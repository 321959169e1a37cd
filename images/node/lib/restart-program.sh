#!/bin/sh
# Usage: restart-program.sh PROGRAM
# Starts a stopped service. If it is still running, an interrupted caller may have requested a stop, so first wait up
# to the 5 s stop timeout (init.c). Does nothing if the node has no such service.
set -eu
programs=$(svc status)
printf '%s\n' "$programs" | grep -q "^$1 " || exit 0
for _ in $(seq 110); do
  case $(svc status "$1") in
    *' running '*) sleep 0.05 ;;
    *) break ;;
  esac
done
exec svc start "$1"
