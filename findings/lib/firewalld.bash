# shellcheck shell=bash
# Sourced by a finding about firewalld 2.3.1, which runs with its default settings when the script of namespace_run starts.
# shellcheck source=namespace.bash
. "$(dirname "${BASH_SOURCE[0]}")/namespace.bash"
guest_install root trixie firewalld=2.3.1-1+deb13u1 nftables iptables dbus-daemon socat util-linux

cat >> "$WORK/prelude" << 'SCRIPT'
nft add table inet probe || exit 77
for name in ip{,6}tables{,-restore}; do ln -s xtables-nft-multi /usr/sbin/$name; done
mkdir /run/dbus
dbus-daemon --session --address=unix:path=/run/dbus/system_bus_socket --fork
firewalld --nofork --nopid --log-target console &> log &
await firewall-cmd --quiet --state
SCRIPT
