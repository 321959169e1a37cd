#!/bin/sh
# Usage: dpvs-start.sh sleep|poll WORKERS [INTERFACE...]
# Runs DPVS with /etc/dpvs.conf. With interfaces, it uses packet sockets and no huge pages. Without, it uses huge pages
# and the NICs unbound from the kernel. The first argument sets the idle mode of the polling threads, which is recorded
# in /run/dpvs.threads. idle.so records the LACP status in /run/dpvs.lacp.
set -eu
idle=$1 workers=$2
shift 2
# Stale files from a killed DPVS would prevent this one from starting.
rm -rf /run/dpvs.pid /run/dpvs.ipc /run/dpvs.lacp /var/run/dpdk
cpus=$(nproc)
last=$((cpus - 1))
if [ $# -gt 0 ]; then
  number=0
  for iface in "$@"; do
    set -- "$@" --vdev "net_af_packet$number,iface=$iface,qpairs=$workers"
    shift
    number=$((number + 1))
  done
  # Each worker has its own tables. This leaves about 160 MB for LIP port pools.
  set -- --no-pci --no-huge -m "$((640 + 128 * workers))" "$@"
else
  mkdir -p /dev/hugepages
  mountpoint -q /dev/hugepages || mount -t hugetlbfs none /dev/hugepages
  set -- --iova-mode pa
fi
# Let every thread run on any CPU, so that one busy CPU does not block it.
lcores="0@(0-$last)"
for worker in $(seq "$workers"); do lcores="$lcores,$worker@(0-$last)"; done
set -- dpvs -c /etc/dpvs.conf -p /run/dpvs.pid -x /run/dpvs.ipc -- --lcores "$lcores" \
  --no-telemetry --file-prefix lab "$@"
export LAB_IDLE="$idle" LD_PRELOAD="/usr/local/lib/idle.so${LD_PRELOAD:+ $LD_PRELOAD}"
if [ "$idle" = sleep ]; then
  echo 'idle threads sleep' > /run/dpvs.threads
  exec "$@"
fi
echo 'threads poll' > /run/dpvs.threads
# Use idle priority, because polling threads never yield.
exec chrt -i 0 "$@"
