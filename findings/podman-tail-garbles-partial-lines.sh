#!/usr/bin/env bash
# Version: Podman 4.3.1 (Debian 12's), with the log driver k8s-file.
# Behaviour: `podman logs --tail N` garbles a line that the container wrote in two pieces. The first piece is joined to
#   the line before it, or dropped if there is none.
# Guessed: with N above the number of lines, the output is that of `podman logs`.
# Seen: "one", "two" and "three" become "ne", "twoth" and "ree".
. "$(dirname "$0")/lib/debian.bash"
((EUID == 0)) || skip "This needs root."
guest_install root bookworm podman crun util-linux
[[ $(debian_run root podman --version) == *' 4.3.1' ]] || skip "Debian 12 no longer has Podman 4.3.1."

seen=$(unshare --mount --net --pid --fork --mount-proc bash -es "$WORK/root" << 'HOST'
mount --bind "$1/usr" /usr
for path in /run /var/lib /dev/shm; do mount -t tmpfs tmpfs "$path"; done
umount /sys/fs/cgroup/unified 2> /dev/null || true
podman() { command podman --storage-driver vfs --cgroup-manager cgroupfs --events-backend none --network-config-dir /run/net "$@"; }
podman run --name writer --network none --cgroups disabled --log-driver k8s-file --ulimit host --rootfs "$1" \
  sh -c 'printf o; sleep 1; echo ne; echo two; printf th; sleep 1; echo ree' < /dev/null > /dev/null
echo all: $(podman logs writer)
echo tail: $(podman logs --tail 100 writer)
HOST
)
expect "$seen" << 'SEEN'
all: one two three
tail: ne twoth ree
SEEN
