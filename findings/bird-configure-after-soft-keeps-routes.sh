#!/usr/bin/env bash
# Version: BIRD 2.17.6 (Debian's 2.17.6-0+deb13u1).
# Behaviour: `configure soft` leaves exported routes in place, as documented, but a full `configure` afterwards does not apply the
#   changed export filter either. Meanwhile `show route export` evaluates the new filter, so it omits routes that the peer still has.
# Guessed: a full `configure` brings the announcements in line with the file.
# Seen: with `export none`, the router keeps the VIP until `reload out`.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie bird2=2.17.6-0+deb13u1

seen=$(namespace_run root << 'SCRIPT'
configure_director() {
  cat > director.conf << CONF
router id 192.0.2.1;
protocol device {}
protocol static { ipv4; route 198.51.100.1/32 blackhole; }
protocol bgp uplink {
  local 192.0.2.1 as 65001; neighbor 192.0.2.2 as 65002; multihop; strict bind; connect delay time 1;
  ipv4 { import none; export $1; };
}
CONF
}
cat > router.conf << CONF
router id 192.0.2.2;
protocol device {}
protocol bgp {
  local 192.0.2.2 as 65002; neighbor 192.0.2.1 as 65001; multihop; strict bind; passive;
  ipv4 { import all; export none; };
}
CONF
has_vip() { birdcl -s "$1.ctl" show route "${@:2}" 2> /dev/null | grep -q 198.51.100.1; }

ip address add 192.0.2.1/32 dev lo
ip address add 192.0.2.2/32 dev lo
configure_director all
bird -f -c router.conf -s router.ctl &
await listening 179
bird -f -c director.conf -s director.ctl &
await has_vip router

configure_director none
for command in 'configure check' 'configure soft' configure 'reload out uplink'; do
  birdcl -s director.ctl $command > /dev/null || exit
  sleep 1
  echo "$command: listed as exported: $(has_vip director export uplink && echo yes || echo no)," \
    "on the router: $(has_vip router && echo yes || echo no)"
done
SCRIPT
)
expect "$seen" << 'SEEN'
configure check: listed as exported: yes, on the router: yes
configure soft: listed as exported: no, on the router: yes
configure: listed as exported: no, on the router: yes
reload out uplink: listed as exported: no, on the router: no
SEEN
