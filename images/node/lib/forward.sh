#!/bin/bash
# Usage: forward.sh ADDRESS PORT
# Connects stdin and stdout to a TCP server. Passes the end of stdin on as a half-close, and exits when the server closes
# the connection. nc does only one of the two.
set -eu
exec 3<> "/dev/tcp/$1/$2"
{
  cat
  exec perl -e 'shutdown STDOUT, 1'
} <&0 >&3 2> /dev/null &
trap 'pkill -P $$,$! || true' EXIT
cat <&3
