#!/usr/bin/env bash
# Version: ipvsadm 1.31 (Debian's 1:1.31-5), Linux 7.2.7.
# Behaviour: a firewall mark with its top bit set is accepted, but listed and saved as a negative number. The restore refuses that
#   rule. ipvsadm(8) allows any mark above zero, and says that -R can read what -S writes.
# Guessed: the mark is printed as it was given, and the table survives a save and restore.
# Seen: 2147483648 is printed as -2147483648, though the kernel has 80000000 (hex). Only the lower mark is restored.
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
ipvsadm -A -f 2147483647 -s rr
ipvsadm -A -f 2147483648 -s rr
echo kernel: $(awk '/^FWM/ { print $2 }' /proc/net/ip_vs | sort)
echo listed: $(ipvsadm -Ln | awk '/^FWM/ { print $2 }')
ipvsadm-save -n | tee rules
ipvsadm -C
ipvsadm -R < rules
echo "exit code $?, restored: $(ipvsadm-save -n)"
GUEST
)
expect "$seen" << 'SEEN'
kernel: 7FFFFFFF 80000000
listed: 2147483647 -2147483648
-A -f 2147483647 -s rr
-A -f -2147483648 -s rr
invalid fwmark value `-2147483648' specified
exit code 2, restored: -A -f 2147483647 -s rr
SEEN
