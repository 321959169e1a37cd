#!/bin/sh
# Subscribes to process events as keepalived's track_process does (netlink protocol 11, group 1). A kernel that
# supports them acknowledges immediately (drivers/connector/cn_proc.c).
set -eu
perl -e '
  my $kernel;
  socket($kernel, 16, 2, 11) && bind($kernel, pack("SSLL", 16, 0, $$, 1)) or die "process events are unavailable: $!\n";
  my $listen = pack("L4SSL", 1, 1, 0, 0, 4, 0, 1);
  send($kernel, pack("LSSLL", 16 + length $listen, 3, 0, 0, $$) . $listen, 0, pack("SSLL", 16, 0, 0, 0))
    or die "process events are unavailable: $!\n";
  $SIG{ALRM} = sub { die "process events are unavailable: the kernel did not respond\n" };
  alarm 2;
  recv($kernel, my $reply, 4096, 0);
'
