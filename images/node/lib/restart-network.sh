#!/bin/sh
# Usage: restart-network.sh SECONDS LINK...
# Takes the links down for SECONDS, removes their addresses and routes, and configures them again as init.sh did. List each
# link after its lower links.
set -eu
down_seconds=$1
shift
{
  # The kernel deletes the routes of a link that goes down.
  printf 'link set dev %s down\n' "$@" | tac
  printf 'addr flush dev %s\n' "$@"
} | ip -force -batch - || status=$?
sleep "$down_seconds"
awk -v links=" $* " '
  /^link set dev / && index(links, " " $4 " ") || /^addr replace / && index(links, " " $5 " ") || /^route replace /
' /lab/ip.batch | ip -force -batch -
exit "${status-0}"
