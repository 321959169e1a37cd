#!/bin/sh
# Tests whether `ss -K` closes sockets (CONFIG_INET_DIAG_DESTROY). Without that option, it still exits with 0.
set -eu
perl -e '
  my $listener;
  socket($listener, 2, 1, 0) && bind($listener, pack("Snx12", 2, 65123)) && listen($listener, 1) or die "cannot listen: $!\n";
  `ss -Kltn sport = :65123 2>&1`;
  `ss -Hltn sport = :65123` eq "" or die "ss -K has no effect\n";
'
