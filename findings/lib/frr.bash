# shellcheck shell=bash
# Sourced by a finding that runs FRR 10.3 in several network namespaces, on Linux 7.2.7.
#
#   frr_run < SCRIPT                    runs the script in a guest
#
# In the script:
#   start NODE DAEMON [OPTION...]       starts a daemon in a namespace, and waits for its socket
#   start_bgpd NODE AS [LINE...]        starts bgpd with these lines in `router bgp AS`, and the defaults of $PROFILE
#   show NODE DAEMON ARGUMENTS          prints the daemon's response to `show ARGUMENTS`
# shellcheck source=debian.bash
. "$(dirname "${BASH_SOURCE[0]}")/debian.bash"
kernel_install kernel forky 7.2um1
guest_install root trixie frr=10.3-3+deb13u1 socat
echo 'frrvty:x:1:root' >> "$WORK/root/etc/group"

cat > "$WORK/frr-prelude" << 'GUEST'
mkdir -p /var/lib/frr /var/tmp/frr
start() {
  local node=$1 daemon=$2
  mkdir -p "/run/frr/$node"
  ip netns exec "$node" "/usr/lib/frr/$daemon" -N "$node" -u root -g root -P 0 "${@:3}" > "$node.$daemon.log" 2>&1 &
  until [[ -S /run/frr/$node/$daemon.vty ]]; do sleep 0.1; done
  until [[ $daemon != zebra || -S /run/frr/$node/zserv.api ]]; do sleep 0.1; done
}
start_bgpd() {
  printf '%s\n' "frr defaults ${PROFILE:-traditional}" "router bgp $2" "${@:3}" > "$1.conf"
  start "$1" bgpd -f "$PWD/$1.conf"
}
show() { printf 'enable\0show %s\0' "$3" | socat -t 1 - "UNIX-CONNECT:/run/frr/$1/$2.vty,shut-none" | tr -d '\0'; }
GUEST

frr_run() {
  cat "$WORK/frr-prelude" - | guest_run kernel root
}
