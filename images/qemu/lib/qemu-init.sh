#!/bin/sh
# PID 1 of a QEMU guest. Renames its interfaces to match the other guest kernels and
# executes $LAB_INIT. With LAB_NIC_OWNER=program, binds all NICs except the first (the management link) to
# uio_pci_generic for DPDK.
set -eu
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
mount -t virtiofs usr /usr
# The container reads the console line by line, so disable newline translation.
stty -opost
mount -t proc proc /proc
mount -t sysfs sysfs /sys
modprobe virtio_net
if [ "${LAB_NIC_OWNER:-}" = program ]; then
  modprobe uio_pci_generic
  for path in /sys/class/net/eth[1-9]*; do
    nic=$(readlink -f "$path/device/..")
    echo uio_pci_generic > "$nic/driver_override"
    echo "${nic##*/}" > "$nic/driver/unbind"
    echo "${nic##*/}" > /sys/bus/pci/drivers_probe
  done
fi
for path in /sys/class/net/eth*; do
  nic=${path##*/}
  echo "link set $nic name vec${nic#eth}"
done | ip -batch -
exec "$LAB_INIT"
