# shellcheck shell=bash
# Sourced by a finding about conntrackd 1.4.8. In the script of namespace_run:
#
#   configure INTERFACE [LINE...]   writes the configuration, with these lines in its General section
#   start_conntrackd                starts the daemon, and waits for its socket
#   cached PATTERN                  succeeds if an entry of the internal cache, which the peer gets, matches
# shellcheck source=namespace.bash
. "$(dirname "${BASH_SOURCE[0]}")/namespace.bash"
guest_install root trixie conntrackd=1:1.4.8-2 conntrack=1:1.4.8-2 nftables

cat >> "$WORK/prelude" << 'SCRIPT'
conntrack -C > /dev/null || exit 77
configure() {
  printf '%s\n' 'Sync {' 'Mode FTFW {' '}' 'UDP {' 'IPv4_address 127.0.0.1' 'IPv4_Destination_Address 127.0.0.2' 'Port 3780' \
    "Interface $1" '}' '}' 'General {' 'Systemd no' 'LockFile /tmp/lock' 'UNIX {' 'Path /tmp/control' '}' "${@:2}" '}' \
    > /etc/conntrackd/conntrackd.conf
}
start_conntrackd() {
  conntrackd &> log &
  await conntrackd -s &> /dev/null
}
cached() {
  [[ $(conntrackd -i) == *$1* ]]
}
SCRIPT
