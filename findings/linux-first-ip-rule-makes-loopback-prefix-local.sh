#!/usr/bin/env bash
# Version: Linux 7.2.7, iproute2 6.15.0.
# Behaviour: a VIP with a short prefix on lo makes that whole network local, but a longer route of a link still wins. That
#   ends with the first `ip rule`, even one that matches nothing: the link's neighbours become local addresses, and stay
#   so after the rule is deleted.
# Guessed: the table "local" always comes first, as `ip rule` shows, so the neighbours are local from the start.
# Seen: the route to a neighbour changes from the link to lo when an unrelated rule is added.
. "$(dirname "$0")/lib/debian.bash"
kernel_install kernel forky 7.2um1
guest_install root trixie iproute2=6.15.0-1

seen=$(guest_run kernel root << 'GUEST'
ip link set lo up
ip link add lan type dummy
ip link set lan up
ip address add 10.7.8.11/24 dev lan
ip address add 10.7.8.100/22 dev lo
show() { echo "$1: $(ip route get 10.7.8.21 | grep -o 'dev [a-z]*')"; }
show 'no rule'
ip rule add from 192.0.2.1 table 7
show 'rule added'
ip rule del from 192.0.2.1 table 7
show 'rule deleted'
GUEST
)
expect "$seen" << 'SEEN'
no rule: dev lan
rule added: dev lo
rule deleted: dev lo
SEEN
