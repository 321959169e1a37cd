#!/bin/sh
# Tests SCTP support (protocol 132). Opening a socket loads the module.
set -eu
perl -MSocket -e 'socket(my $socket, PF_INET, SOCK_STREAM, 132) or die "cannot open an SCTP socket: $!\n"'
