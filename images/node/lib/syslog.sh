#!/bin/sh
# Usage: syslog.sh SOCKET
# Receives syslog messages on a Unix socket and prints each on a line, without its priority.
rm -f "$1"
umask 0
# shellcheck disable=SC2016
exec perl -MSocket -e '
  $| = 1;
  socket(S, AF_UNIX, SOCK_DGRAM, 0) && bind(S, sockaddr_un($ARGV[0])) or die "$ARGV[0]: $!\n";
  while (defined recv(S, $_, 8192, 0)) { s/^<\d+>|\s+$//g; print "$_\n" }
' "$1"
