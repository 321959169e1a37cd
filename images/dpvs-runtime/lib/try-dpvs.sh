#!/bin/sh
# Usage: try-dpvs.sh [KNI [PORTS]]
# Starts DPVS on a private veth pair, waits for its port to come up and prints its version. If KNI is `on`, the KNI
# device must exist too. If PORTS is `virtio`, uses the NIC unbound from the guest kernel. On failure, the last line of
# output gives the reason.
set -eu
bin=/usr/local/dpvs/bin
kni=${1:-off} iface=eth0 max_polls=200 timeout_seconds=1
# The guest CPU may be emulated, which is slow.
[ "${2:-}" != virtio ] || iface='' max_polls=1200 timeout_seconds=10

fail() {
  echo "$1"
  exit 1
}

for program in dpvs dpip ipvsadm keepalived; do
  [ -e "$bin/$program" ] || fail "the build is missing the program $program"
  missing=$(ldd "$bin/$program" 2>&1 | sed -n 's/^[[:space:]]*\([^ ]*\) => not found$/\1/p' | paste -sd ' ' -)
  # shellcheck disable=SC2086 # names without spaces
  [ -z "$missing" ] || fail "$program needs libraries that are missing from the image: $missing (Debian packages: $(/usr/local/lib/lab/library-packages.sh $missing)); link them statically, or specify an image that contains them instead of a folder"
done
version=$("$bin/dpvs" -v 2>&1 | sed -n 's/^dpvs version: *\([^,]*\).*/\1/p')
if [ -n "$iface" ]; then
  ip link add eth0 type veth peer name far0
  ip link set far0 up
  ip link set eth0 promisc on arp off up
fi
cat > /etc/dpvs.conf <<CONF
global_defs {
    log_level INFO
    log_async_mode off
    kni $kni
    lldp off
}
netif_defs {
    <init> pktpool_size 16383
    <init> pktpool_cache 256
    <init> device dpdk0 {
        rx {
            queue_number 1
            descriptor_number 256
            rss all
        }
        tx {
            queue_number 1
            descriptor_number 256
        }
        promisc_mode
        kni_name dpdk0.kni
    }
}
worker_defs {
    <init> worker cpu0 {
        type master
        cpu_id 0
    }
    <init> worker cpu1 {
        type slave
        cpu_id 1
        port dpdk0 {
            rx_queue_ids 0
            tx_queue_ids 0
        }
    }
}
ipvs_defs {
    conn {
        <init> conn_pool_size 65536
    }
}
sa_pool {
    flow_enable off
}
CONF
# shellcheck disable=SC2086 # one interface, or none
/usr/local/lib/lab/dpvs-start.sh sleep 1 $iface > /tmp/log 2>&1 &
dpvs=$!
for _ in $(seq "$max_polls"); do
  if /usr/local/lib/lab/dpvs-alive.sh "$timeout_seconds" dpdk0; then
    [ "$kni" = off ] || ip link show dpdk0.kni > /dev/null 2>&1 || fail "DPVS $version did not create a KNI device"
    { kill "$dpvs" && wait "$dpvs"; } 2> /dev/null || true
    echo "DPVS $version"
    exit 0
  fi
  [ -d "/proc/$dpvs" ] || break
  sleep 0.05
done
status=0
[ -d "/proc/$dpvs" ] || wait "$dpvs" || status=$?
last=$(grep -v '^[[:space:]]*$' /tmp/log | tail -n 1)
[ "$status" -ne 0 ] || fail "DPVS $version is running, but its port did not come up: $last"
[ -n "$last" ] || fail "DPVS $version crashes before its first log line, with status $status: release 1.10.2 seeds DPDK's random numbers before DPDK is up, which some releases of DPDK do not survive; move rte_srand behind rte_eal_init and build again"
fail "DPVS $version does not start, status $status: $last"
