#!/usr/bin/env bash
# Version: conntrackd 1.4.8 (Debian's 1:1.4.8-2).
# Behaviour: a short interface name that has only hexadecimal digits is a syntax error in conntrackd.conf.
# Guessed: `Interface` takes the name of any interface.
# Seen: ha0 is accepted, but dc1 and fe0 are not.
. "$(dirname "$0")/lib/conntrackd.bash"

seen=$(namespace_run root << 'SCRIPT'
for name in ha0 dc1 fe0; do
  ip link add name $name type veth || exit 77
  configure $name
  echo "$name: $(conntrackd -s 2>&1 | grep -o 'syntax error' || echo accepted)"
done
SCRIPT
)
expect "$seen" << 'SEEN'
ha0: accepted
dc1: syntax error
fe0: syntax error
SEEN
