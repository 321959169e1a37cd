#!/bin/bash
# Usage: container-init.sh COMMAND...
# PID 1 of a blank node in a guest with virtual time, where it is a set of namespaces. Like machine-init.sh, it runs lvslab's init
# as an ordinary process, and then becomes systemd.
set -eu
lib=${0%/*}
[ -n "${container-}" ] || container=lvslab exec unshare --cgroup "$0" "$@"

mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs -o mode=755 run /run
mount -t tmpfs tmp /tmp
# All containers of the guest share its /dev, in which systemd would replace /dev/log.
mkdir -p /run/lab /run/dev/{net,pts,shm}
mount --bind /run/dev /run/dev
cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} /run/dev
mknod -m 666 /run/dev/net/tun c 10 200
ln -s pts/ptmx /run/dev/ptmx
mount --move /run/dev /dev

if [ ! -e /lab/machine/created ]; then
  "$lib/prepare-machine.sh" virtual
  ln -sf "$lib/log-modprobe.sh" /usr/sbin/modprobe
fi

trap 'exec /usr/lib/systemd/systemd --log-target=journal < /dev/null > /dev/null 2>&1' USR1
setsid "$@" &
wait
