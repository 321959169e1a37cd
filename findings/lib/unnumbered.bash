# shellcheck shell=bash
# Sourced by a finding about BGP unnumbered, with FRR 10.3 on Linux 7.2.7.
#
#   unnumbered_run < SCRIPT   runs the script in a guest that has the namespaces router (AS 9), lb1 (AS 1) and lb2 (AS 2). The router's
#                             link1 and link2 lead to `wan` of each director, which announces $VIP from lo with `network`.
#
# In the script:
#   await_both                waits up to 20 s for the router to have both next hops
#   report LABEL              prints the number of bgpd's paths to $VIP on the router, and the kernel's next hops
# shellcheck source=frr.bash
. "$(dirname "${BASH_SOURCE[0]}")/frr.bash"

cat > "$WORK/prelude" << 'GUEST'
VIP=198.51.100.7
PROFILE=datacenter
start_bgp() {
  start "$1" zebra
  start_bgpd "$1" "$2" "bgp router-id 10.0.0.$2" "${@:3}"
}
list_next_hops() { ip -n router route show $VIP | grep -oP 'dev \K\S+' | sort | paste -sd ' '; }
await_both() { for _ in {1..40}; do [[ $(list_next_hops) == *' '* ]] && break || sleep 0.5; done; }
report() { echo "$1: bgpd has $(show router bgpd "ip bgp $VIP/32" | grep -oP 'Paths: \(\K\d+'), the kernel has [$(list_next_hops)]"; }
ip netns add router
ip -n router link set lo up
for n in 1 2; do
  ip netns add lb$n
  ip -n router link add link$n up type veth peer name wan netns lb$n
  ip -n lb$n link set wan up
  ip -n lb$n link set lo up
  ip -n lb$n address add $VIP/32 dev lo
  start_bgp lb$n $n 'neighbor wan interface remote-as external' 'address-family ipv4 unicast' "network $VIP/32"
done
start_bgp router 9 'bgp bestpath as-path multipath-relax' 'neighbor link'{1,2}' interface remote-as external'
await_both
GUEST

unnumbered_run() {
  cat "$WORK/prelude" - | frr_run
}
