#!/usr/bin/env bash
# Version: Linux 7.2.7, iproute2 6.15.0.
# Behaviour: without STP, `ip link set PORT type bridge_slave state 0` succeeds, but the port is forwarding again when it returns.
#   `bridge link set dev PORT state 0` does disable it. The listening state lasts with both commands.
# Guessed: both commands set the same attribute, so both disable the port.
# Seen: the port forwards after `ip link`, and is disabled after `bridge link`.
. "$(dirname "$0")/lib/debian.bash"
kernel_install kernel forky 7.2um1
guest_install root trixie iproute2=6.15.0-1

seen=$(guest_run kernel root << 'GUEST'
ip link add br0 up type bridge stp_state 0
ip link add port type veth peer name host
ip link set host up
ip link set port master br0 up
read_state() { bridge link show dev port | grep -oE 'state [a-z]+'; }
attempt() {
  bridge link set dev port state 3
  "$@"
  sleep 1.5
  echo "$*: $(read_state)"
}
until [[ $(read_state) == *forwarding ]]; do sleep 0.1; done
sleep 1.5 # the kernel handles changes of the carrier once a second
attempt ip link set port type bridge_slave state 0
attempt bridge link set dev port state 0
attempt ip link set port type bridge_slave state 1
GUEST
)
expect "$seen" << 'SEEN'
ip link set port type bridge_slave state 0: state forwarding
bridge link set dev port state 0: state disabled
ip link set port type bridge_slave state 1: state listening
SEEN
