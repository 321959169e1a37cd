#!/busybox sh
# shellcheck shell=sh
# Initramfs init for kernels with modular virtiofs: loads the modules and switches to the node's root file system.
while read -r module; do
  /busybox insmod "$module"
done < /order
/busybox mount -t proc proc /proc
init=$(/busybox sed 's/.* init=\([^ ]*\).*/\1/' /proc/cmdline)
/busybox umount /proc
/busybox mount -t virtiofs root /root
exec /busybox switch_root /root "$init"
