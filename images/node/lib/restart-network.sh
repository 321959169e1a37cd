#!/bin/sh
# Usage: restart-network.sh LINK...
# Takes the links down, removes their addresses and routes, and configures them again as init.sh did. List each link
# after its lower links.
set -eu
{
  # The kernel deletes the routes of a link that goes down.
  printf 'link set dev %s down\n' "$@" | tac
  printf 'addr flush dev %s\n' "$@"
  awk -v links=" $* " '
    /^link set dev / && index(links, " " $4 " ") || /^addr replace / && index(links, " " $5 " ") || /^route replace /
  ' /lab/ip.batch
} | ip -force -batch -
