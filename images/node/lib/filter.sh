#!/bin/sh
# Filters incoming TCP segments by destination port in the node's kernel.
#
#   filter.sh nft NAME ACTION PORT...   use nftables
#   filter.sh tc NAME ACTION PORT...    use tc, for kernels whose nftables cannot match addresses
#   filter.sh remove NAME               remove either kind of filter
#
# ACTION is `reset` (reject everything) or `silence` (drop segments with payload, so that handshakes still succeed).
set -eu
# Maximum bytes of a segment without payload: for IPv4 with its header (a SYN with all its options has 60), for IPv6
# without. One less than a power of two: traffic control compares by masks.
headers=63
# Dedicated priorities, because a guest interface may have other filters.
prio_ip=71 prio_ipv6=72

nft() { "${0%/*}/has-netfilter.sh" && command nft "$@"; }

add_nft_filter() {
  action=$1
  shift
  ports=$(echo "$*" | tr ' ' ',')
  case $action in
    reset) rules="tcp dport { $ports } counter reject with tcp reset;" ;;
    silence) rules="tcp dport { $ports } ip length > $headers counter drop; tcp dport { $ports } ip6 length > $headers counter drop;" ;;
  esac
  # At priority 99, IPVS takes a packet away, or translates its port for a server on the director (ip_vs_core.c).
  for priority in 0 100; do
    echo "table inet $name { chain input$priority { type filter hook input priority $priority; $rules }; }"
  done | nft -f -
  nft list table inet "$name" | grep counter
}

# tc-u32(8): PROTOCOL, its header's name, the offset of its length field (the length of the whole packet, or of the part
# after the header), the priority, and the ports.
tc_family() {
  protocol=$1 header=$2 length=$3 prio=$4
  shift 4
  for port; do
    set -- prio "$prio" protocol "$protocol" u32 match "$header" protocol 6 0xff match "$header" dport "$port" 0xffff
    [ "$action" = reset ] ||
      tc filter add dev "$device" ingress "$@" match u16 0 "$(printf '0x%x' $((0xffff & ~headers)))" at "$length" action pass
    tc filter add dev "$device" ingress "$@" action drop
  done
}

add_tc_filter() {
  action=$1
  shift
  mkdir -p "$folder"
  modprobe -q -a sch_ingress cls_u32 act_gact || true
  if [ "$action" = reset ]; then
    setsid tcp-reset "$@" < /dev/null > "$folder/log" 2>&1 &
    echo $! > "$folder/pid"
  fi
  for path in /sys/class/net/*; do
    device=${path##*/}
    if tc qdisc add dev "$device" clsact 2> /dev/null; then echo "$device" >> "$folder/devices"; fi
    tc_family ip ip 2 "$prio_ip" "$@"
    tc_family ipv6 ip6 4 "$prio_ipv6" "$@"
    tc filter show dev "$device" ingress | grep -q gact
  done
  [ ! -e "$folder/pid" ] || kill -0 "$(cat "$folder/pid")"
}

remove() {
  nft delete table inet "$name" 2> /dev/null || true
  [ -d "$folder" ] || exit 0
  # Stop tcp-reset first, or it would reset connections after a health check has already passed.
  [ ! -e "$folder/pid" ] || kill "$(cat "$folder/pid")" || true
  for path in /sys/class/net/*; do
    for prio in "$prio_ip" "$prio_ipv6"; do tc filter del dev "${path##*/}" ingress prio "$prio" 2> /dev/null || true; done
  done
  if [ -e "$folder/devices" ]; then
    while read -r device; do tc qdisc del dev "$device" clsact || true; done < "$folder/devices"
  fi
  rm -rf "$folder"
}

command=$1 name=$2
shift 2
folder=/run/$name
case $command in
  nft) add_nft_filter "$@" ;;
  tc) add_tc_filter "$@" ;;
  remove) remove ;;
esac
