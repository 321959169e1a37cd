#!/usr/bin/env bash
# Version: conntrackd 1.4.8 (Debian's 1:1.4.8-2), on the machine's kernel; seen on Linux 7.3.0.
# Behaviour: `Address Ignore` matches the destination after DNAT with `Filter From Userspace`, and before it with `Kernelspace`.
#   With a VIP in that list, a change to `Kernelspace` ends the replication of new balanced connections.
# Guessed: connections to an ignored VIP are replicated if they are translated, wherever the filter runs.
# Seen: the two filters keep opposite connections.
. "$(dirname "$0")/lib/conntrackd.bash"

seen=$(namespace_run root << 'SCRIPT'
connect() { conntrack -I -p tcp --state ESTABLISHED -t 100 -s 192.0.2.48 --sport "$1" -d "$2" --dport 80 --dst-nat "$3" &> /dev/null; }
for filter in Userspace Kernelspace; do
  configure lo "Filter From $filter {" 'Address Ignore {' 'IPv4_address 192.0.2.100' '}' '}'
  start_conntrackd
  connect 1001 192.0.2.100 192.0.2.1
  connect 1002 192.0.2.1 192.0.2.100
  connect 1003 192.0.2.1 192.0.2.2
  await cached sport=1003
  cached sport=1001 && echo "$filter keeps a connection that is translated from the ignored address"
  cached sport=1002 && echo "$filter keeps a connection that is translated to the ignored address"
  conntrackd -k
  wait
  conntrack -F 2> /dev/null
done
SCRIPT
)
expect "$seen" << 'SEEN'
Userspace keeps a connection that is translated from the ignored address
Kernelspace keeps a connection that is translated to the ignored address
SEEN
