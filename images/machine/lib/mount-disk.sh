#!/bin/sh
# The first process of a blank node on User-Mode Linux. hostfs gives every new file to root, so the container's files become
# the lower layer of an overlay whose upper layer is on a disk. Only /lab stays shared with the container.
set -eu
export PATH=/usr/sbin:/usr/bin
layers=/lab/machine/layers
mount -t proc proc /proc
mount -t ext4 -o commit=1,noatime /dev/ubda $layers
mkdir -p $layers/upper $layers/work $layers/root
modprobe overlay
mount -t overlay -o "lowerdir=/,upperdir=$layers/upper,workdir=$layers/work,redirect_dir=on" overlay $layers/root
cd $layers/root
mount --bind /lab lab
mount --bind $layers ".$layers"
mount --move /dev dev
mount --move /proc proc
# What a user has typed must not be lost if the container engine stops.
echo 100 > proc/sys/vm/dirty_expire_centisecs
echo 100 > proc/sys/vm/dirty_writeback_centisecs
pivot_root . lab/machine/image
cd /
exec /usr/local/bin/guest-watch
