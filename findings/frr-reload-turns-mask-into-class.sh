#!/usr/bin/env bash
# Version: FRR 10.3 (Debian's 10.3-3+deb13u1).
# Behaviour: bgpd accepts `network ADDRESS mask MASK`, and shows it with a prefix length. frr-reload.py takes the address for a
#   classful network. So it removes the running statement, and adds a line that vtysh rejects.
# Guessed: a reload of the unchanged file changes nothing, or removes the statement and adds it again.
# Seen: 198.51.100.7/32 is removed, and its replacement is for 198.0.0.0/8.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie frr=10.3-3+deb13u1 frr-pythontools=10.3-3+deb13u1

seen=$(namespace_run root << 'SCRIPT'
mkdir -p /var/log/frr
write() { printf '%s\n' 'router bgp 64500' ' address-family ipv4 unicast' "  $2" ' exit-address-family' exit > "$1"; }
check() { vtysh --dryrun --inputfile "$1" > /dev/null 2>&1 && echo accepted || echo rejected; }
write running.conf 'network 198.51.100.7/32'
write frr.conf 'network 198.51.100.7 mask 255.255.255.255'
echo "the file is $(check frr.conf)"
/usr/lib/frr/frr-reload.py --test --input running.conf frr.conf 2> /dev/null | grep network | tr -s ' ' | sed 's/^ //; s/ $//' | tee lines
write added.conf "$(tail -n 1 lines)"
echo "that line is $(check added.conf)"
SCRIPT
)
expect "$seen" << 'SEEN'
the file is accepted
no network 198.51.100.7/32
network 198.0.0.0/8 mask 255.255.255.255
that line is rejected
SEEN
