#!/usr/bin/env bash
# Version: BIRD 2.17.6 (Debian's 2.17.6-0+deb13u1).
# Behaviour: `birdc configure` starts a protocol that `birdc disable` has stopped, even if the file is unchanged, and so does
#   `configure soft`. A director that was drained this way announces its VIP again. The reply does not mention the protocol.
# Guessed: a protocol whose configuration is unchanged keeps its state.
# Seen: the route of a disabled static protocol is back after either command.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie bird2=2.17.6-0+deb13u1

seen=$(namespace_run root << 'SCRIPT'
cat > bird.conf << CONF
router id 192.0.2.1;
protocol static vip { ipv4; route 198.51.100.1/32 blackhole; }
CONF
bird -f -c bird.conf -s bird.ctl &
await test -S bird.ctl

for command in 'disable vip' configure 'disable vip' 'configure soft'; do
  reply=$(birdcl -s bird.ctl $command | tail -n 1)
  sleep 0.5
  echo "$command: \"$reply\", routes: $(birdcl -s bird.ctl show route | grep -c blackhole)"
done
SCRIPT
)
expect "$seen" << 'SEEN'
disable vip: "vip: disabled", routes: 0
configure: "Reconfigured", routes: 1
disable vip: "vip: disabled", routes: 0
configure soft: "Reconfigured", routes: 1
SEEN
