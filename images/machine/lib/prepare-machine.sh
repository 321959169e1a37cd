#!/bin/sh
# Usage: prepare-machine.sh KERNEL
# Runs in the container of a blank node, before its kernel boots. KERNEL is `virtual` if it shares that of a guest.
set -eu
if [ "$1" != virtual ]; then socat TCP-LISTEN:3142,bind=169.254.77.1,fork,reuseaddr UNIX-CONNECT:/fabric/mirror.sock & fi
[ ! -e /lab/machine/created ] || exit 0
# systemd would take the guest for a container.
rm -f /.dockerenv
od -An -N16 -tx1 /dev/urandom | tr -d ' ' > /etc/machine-id
ssh-keygen -q -t ed25519 -N '' -f /lab/machine/ssh_host_ed25519_key
cp /lab/machine/ssh_host_* /etc/ssh
# No name server is in reach, and with a default route each lookup would wait for one.
: > /etc/resolv.conf
# If this were left to init.sh, the file would look edited.
[ -s /etc/hosts ] || printf '127.0.0.1 localhost\n127.0.1.1 %s\n::1 localhost ip6-localhost ip6-loopback\n' "$(uname -n)" > /etc/hosts
if [ "$1" != virtual ]; then
  # For `lab save`.
  find /etc /var/www /usr/share/nginx > /lab/machine/known-files
  cp /etc/passwd /etc/group /lab/machine
fi
if [ "$1" = uml ]; then
  # A sparse file, for mount-disk.sh. It already reads as zeros.
  mke2fs -q -t ext4 -J size=32 -E assume_storage_prezeroed=1,nodiscard /lab/machine/disk 16G > /dev/null
  mkdir /lab/machine/layers /lab/machine/image
fi
touch /lab/machine/created
