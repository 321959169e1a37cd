#!/bin/sh
# Usage: qemu.sh MEGABYTES[,HUGE] INIT LINK...
# Runs a stock kernel under QEMU with the container's files as its root (virtiofs). Each LINK adds a NIC:
# tap,DEVICE,MTU[,MAC,QUEUES]. The CPU is emulated (TCG): nodes do not get /dev/kvm.
#
# - Offloads are disabled so that the links carry complete frames.
# - no_timer_check: on an overloaded host, the kernel's timer check runs late and panics.
# - clocksource=hpet: needs no calibration.
# - tb-size: QEMU discards all translated code when this cache is full, which stalls the guest and then slows it for
#   seconds. Booting and starting DPVS take 100 MB of it.
# - rdrand: provides entropy immediately.
# - maxcpus=2: on a uniprocessor machine, QEMU translates the x86 `lock` prefix without a memory barrier. The NIC and
#   the kernel could then miss notifications, leaving a packet queued until the next one arrives. The kernel still uses
#   one CPU (nr_cpus=1).
#
# HUGE is the part of the memory, in MB, reserved as huge pages for DPDK, which drives the NICs that have a MAC. DPDK
# needs RSS, a reported link speed and recent CPU instructions. carriers.sh updates the carrier state of these NICs.
set -eu
megabytes=${1%,*} huge=${1#"${1%,*}"} init=$2
huge=${huge#,}
shift 2
lib=${0%/*}

# A blank node (images/machine) can reboot, notices a cut link, and runs far more programs.
root_cache=auto on_reboot=shutdown code_cache_mb=256 has_carrier=$huge
[ ! -d /lab/machine ] || root_cache=always on_reboot=reset code_cache_mb=384 has_carrier=yes

# virtiofsd can only use capabilities that the container has, so exclude the missing ones. Bit numbers are from
# capabilities(7).
bounding_set=$((0x$(sed -n 's/^CapBnd:[[:space:]]*//p' /proc/self/status)))
missing_caps=
for capability in chown,0 dac_override,1 fowner,3 fsetid,4 mknod,27 setfcap,31; do
  [ $((bounding_set >> ${capability#*,} & 1)) = 1 ] || missing_caps=$missing_caps:-${capability%,*}
done

# Usage: share_folder TAG FOLDER CACHE_POLICY
share_folder() {
  /usr/libexec/virtiofsd --shared-dir "$2" --socket-path "/dev/shm/$1.sock" --cache "$3" --sandbox none \
    --inode-file-handles=never --thread-pool-size 0 --log-level error ${missing_caps:+--modcaps="${missing_caps#:}"} < /dev/null &
  nodectl await "/dev/shm/$1.sock"
}
# With `auto`, opening a file drops its cached pages. Each new process would then make all others read libc again, and
# QEMU translate it again. Only the guest writes to /usr, so that can stay cached.
share_folder root / "$root_cache"
share_folder usr /usr always

case $(uname -m) in
x86_64)
  machine=q35,sata=off,smbus=off,vmport=off,smp.maxcpus=2 cpu=qemu64,+rdrand console=ttyS0
  [ -z "$huge" ] || cpu=max,la57=off
  options='nr_cpus=1 no_timer_check tsc=reliable clocksource=hpet'
  ;;
aarch64) machine=virt cpu=cortex-a72 console=ttyAMA0 options= ;;
esac
n=0
for link; do
  shift
  IFS=, read -r _ device mtu mac queues << LINK
$link
LINK
  set -- "$@" -netdev "tap,id=n$n,ifname=$device,script=no,downscript=no,vnet_hdr=off${mac:+,queues=$queues}" \
    -device "virtio-net-pci,netdev=n$n,romfile=,host_mtu=$mtu${mac:+,mac=$mac,rss=on,speed=10000,mq=on,vectors=$((2 * ${queues:-0} + 2))},csum=off,gso=off,guest_csum=off,guest_tso4=off,guest_tso6=off,guest_ecn=off,guest_ufo=off,host_tso4=off,host_tso6=off,host_ecn=off,host_ufo=off"
  n=$((n + 1))
done
if [ -n "$has_carrier" ]; then
  monitor=/dev/shm/monitor
  mkfifo "$monitor.in" "$monitor.out"
  cat "$monitor.out" < /dev/null > /dev/null 2>&1 &
  set -- "$@" -chardev "pipe,id=monitor,path=$monitor" -mon monitor
fi
for tag in root usr; do
  set -- "$@" -chardev "socket,id=$tag,path=/dev/shm/$tag.sock" -device "vhost-user-fs-pci,chardev=$tag,tag=$tag,queue-size=256"
done
[ ! -e /boot/early ] || set -- "$@" -initrd /boot/early
exec qemu-system -nodefaults -no-user-config -display none -action "reboot=$on_reboot" \
  -M "$machine" -accel "tcg,tb-size=$code_cache_mb" -cpu "$cpu" \
  -m "$megabytes" -object "memory-backend-memfd,id=memory,size=${megabytes}M,share=on" -numa node,memdev=memory \
  -chardev stdio,id=console,signal=off -serial chardev:console \
  -kernel /boot/vmlinux -append "console=$console quiet rootfstype=virtiofs root=root rw init=$lib/qemu-init.sh LAB_INIT=$init mitigations=off pti=off panic=-1 $options${huge:+ hugepages=$((huge / 2)) LAB_NIC_OWNER=program}" \
  "$@" < /dev/null
