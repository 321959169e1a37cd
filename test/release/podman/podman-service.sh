#!/bin/sh
# Usage: podman-service.sh FOLDER USER
# Runs Podman's API on FOLDER/home/podman.sock until stdin ends, with its log in FOLDER/podman.log.
# USER is root, or the name of a user to create.
# Podman has private mount, PID and network namespaces, and stores everything in FOLDER, so no process, mount or user
# outlives this script.
set -eu
folder=$1 user=$2

if [ $$ -ne 1 ]; then
  unshare --mount --net --pid --fork --kill-child --mount-proc sh "$0" "$@" || code=$?
  # Cgroups belong to the host. Those that are in use cannot be removed.
  find /sys/fs/cgroup -depth -type d -path '*/libpod_parent*' -exec rmdir {} + 2> /dev/null || true
  exit "${code-0}"
fi

mount --bind "$folder" /var/lib
for path in /run /tmp /var/tmp /dev/shm /dev/net; do mount -t tmpfs tmpfs "$path"; done
mkdir /run/etc /run/etc-work
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work overlay /etc
# A rootless engine opens it as its user.
mknod -m 666 /dev/net/tun c 10 200
# crun rejects cgroup v2 when it is mounted alongside v1.
umount /sys/fs/cgroup/unified 2> /dev/null || true

[ "$user" = root ] || useradd --no-log-init --home-dir /var/lib/home "$user"
install -d -o "$user" /var/lib/home /run/podman-user
cd /
setpriv --reuid "$user" --regid "$user" --init-groups \
  env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/var/lib/home XDG_RUNTIME_DIR=/run/podman-user STORAGE_DRIVER=overlay \
  podman --cgroup-manager cgroupfs --events-backend file system service --time 0 unix:///var/lib/home/podman.sock \
  2> /var/lib/podman.log &
# As PID 1, the shell reaps Podman's orphans while it waits, and ends all other processes when it exits.
cat > /dev/null
