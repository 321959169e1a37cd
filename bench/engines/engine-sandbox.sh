#!/bin/sh
# Runs container engines from Debian releases, isolated from the host's engine. Used by bench/engines.mjs; needs root.
#   engine-sandbox.sh unpack SUITE ROOT   unpack a release with Docker and podman into ROOT
#   engine-sandbox.sh serve ROOT KIND     run an engine on ROOT/run/engine/docker.sock until killed
#   engine-sandbox.sh cleanup             remove leftover cgroups from the host
# DISK=150M gives a `docker` engine an empty disk of that size on each start. Each engine has private mount, PID,
# network and UTS namespaces and no outside connectivity, so everything stops when its PID 1 exits.
set -eu

unpack() {
  packages=docker.io,podman,crun,uidmap,rootlesskit,slirp4netns,fuse-overlayfs,iproute2,iptables,procps,ca-certificates,netavark,openssh-server
  mmdebstrap --variant=minbase --aptopt='Acquire::Check-Valid-Until "false"' --dpkgopt=force-unsafe-io \
    --dpkgopt=path-exclude=/usr/share/doc/* --dpkgopt=path-exclude=/usr/share/man/* --include="$packages" "$1" "$2"
  chroot "$2" useradd --create-home --shell /bin/sh lab
}

# Makes ROOT the root of this mount namespace. With a chroot, `docker exec` would land in the host's file system.
enter() {
  mount --bind "$1" "$1"
  mount -t proc proc "$1/proc"
  mount --rbind /sys "$1/sys"
  # crun rejects cgroup v2 when it is mounted alongside v1.
  umount "$1/sys/fs/cgroup/unified" 2> /dev/null || true
  mount --rbind /dev "$1/dev"
  # Rootless engines open it as a user.
  mount -t tmpfs -o mode=755 tun "$1/dev/net"
  mknod -m 666 "$1/dev/net/tun" c 10 200
  mkdir -p "$1/run/engine" "$1/old"
  cp "$0" "$1/engine-sandbox.sh"
  cd "$1"
  pivot_root . old
  umount -l /old
  [ -z "${DISK:-}" ] || mount -t tmpfs -o size="$DISK" disk /var/lib/docker
  hostname "$2"
  ip link set lo up
  # XDG_CACHE_HOME of another user keeps podman from finding an image.
  exec env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin sh /engine-sandbox.sh run "$2"
}

# Runs a command as the user `lab`.
as_lab() {
  mkdir -p /run/user/1000
  chown -R lab: /run/user/1000 /run/engine
  setpriv --reuid lab --regid lab --init-groups env HOME=/home/lab USER=lab XDG_RUNTIME_DIR=/run/user/1000 "$@"
}

docker() {
  dockerd -H "$socket" --bridge none --iptables=false --ip6tables=false --cgroup-parent "$CGROUP" "$@"
}

# The shell stays PID 1 to reap the engine's orphaned processes.
run() {
  socket=unix:///run/engine/docker.sock
  rm -rf /run/engine/* /run/docker* /run/containerd /run/user/1000 /run/containers /run/libpod
  case $1 in
  docker) docker --data-root /var/lib/docker ;;
  docker-containerd)
    echo '{"features": {"containerd-snapshotter": true}}' > /run/engine/daemon.json
    docker --data-root /var/lib/docker-containerd --config-file /run/engine/daemon.json
    ;;
  docker-authz) docker --data-root /var/lib/docker --authorization-plugin readers ;;
  docker-userns) docker --data-root /var/lib/docker-userns --userns-remap default ;;
  docker-rootless)
    as_lab env DOCKERD_ROOTLESS_ROOTLESSKIT_NET=slirp4netns /usr/share/docker.io/contrib/dockerd-rootless.sh \
      -H "$socket" --bridge none --iptables=false --ip6tables=false
    ;;
  podman) podman --cgroup-manager cgroupfs system service --time 0 "$socket" ;;
  podman-rootless) as_lab podman --cgroup-manager cgroupfs system service --time 0 "$socket" ;;
  esac &
  wait $!
}

# Removes the containers' cgroups, which belong to the host.
cleanup() {
  find /sys/fs/cgroup -depth -type d \( -path "*$CGROUP*" -o -path '*/libpod_parent*' \) -exec rmdir {} + 2> /dev/null || true
}

CGROUP=/lvs-sandbox
command=$1
shift
case $command in
unpack) unpack "$@" ;;
serve) exec unshare --mount --propagation private --net --uts --pid --fork --kill-child sh "$0" enter "$@" ;;
enter) enter "$@" ;;
run) run "$@" ;;
cleanup) cleanup ;;
esac
