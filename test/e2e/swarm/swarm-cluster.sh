#!/bin/sh
# Runs several Docker engines on this host to form a swarm.
# Usage: swarm-cluster.sh up FOLDER 1 | add FOLDER I | kill FOLDER I | down FOLDER N
# Added engines start with a copy of the first engine's images. Each engine has a private network namespace, host name
# and /run. The bridge between them is in a separate namespace, because the host's firewall would drop bridged traffic.
set -eu
command=$1 folder=$2 n=$3
name() { echo "lvst$1"; }
cgroups=${SWARM_CGROUP:-/lvst}

# Lists an engine's processes: daemons by network namespace, and container processes by cgroup.
processes() {
  ip netns pids "$(name "$1")" 2> /dev/null || true
  find /sys/fs/cgroup -path "*$cgroups/$1/*" -name cgroup.procs -exec cat {} + 2> /dev/null | sort -u
}

start() {
  i=$1
  ip netns add "$(name "$i")"
  ip -n "$(name "$i")" link set lo up
  ip -n "$(name 0)" link add name "p$i" type veth peer name eth0 netns "$(name "$i")"
  ip -n "$(name "$i")" addr add "10.213.0.$i/24" dev eth0
  ip -n "$(name "$i")" link set eth0 up
  ip -n "$(name 0)" link set "p$i" master br0 up
  mkdir -p "$folder/$i/run"
  # Use nsenter because `ip netns exec` hides cgroups. Tasks mount /var/run/docker.sock, so each engine needs a private
  # /run where that path is its socket rather than the host's.
  # shellcheck disable=SC2016 # expanded by the inner shell
  nsenter --net="/run/netns/$(name "$i")" unshare -u -m --propagation private sh -c '
    mount --bind "$1/run" /run; hostname "$2"; shift 2; exec "$@"' sh "$folder/$i" "engine$i" \
    dockerd -H unix:///run/docker.sock --data-root "$folder/$i/data" --exec-root "$folder/$i/exec" \
      --pidfile "$folder/$i/pid" --insecure-registry 10.213.0.0/24 --bridge none --iptables=false --ip6tables=false \
      --cgroup-parent "$cgroups/$i" > "$folder/$i/log" 2>&1 &
}

case $command in
up)
  ip netns add "$(name 0)"
  ip -n "$(name 0)" link set lo up
  ip -n "$(name 0)" link add name br0 type bridge
  ip -n "$(name 0)" addr add 10.213.0.254/24 dev br0
  ip -n "$(name 0)" link set br0 up
  start "$n"
  ;;
add)
  mkdir -p "$folder/$n/data"
  for part in image overlay2; do cp -a --reflink=auto "$folder/1/data/$part" "$folder/$n/data/"; done
  start "$n"
  ;;
kill)
  # Simulate a machine failure: the link, the engine and its containers all go down together.
  ip -n "$(name 0)" link set "p$n" down
  for pid in $(processes "$n"); do kill -9 "$pid" 2> /dev/null || true; done
  ;;
down)
  for i in $(seq "$n"); do
    [ ! -f "$folder/$i/pid" ] || kill "$(cat "$folder/$i/pid")" 2> /dev/null || true
  done
  for i in $(seq "$n"); do
    tries=0
    while [ -f "$folder/$i/pid" ] && kill -0 "$(cat "$folder/$i/pid")" 2> /dev/null && [ $tries -lt 150 ]; do
      sleep 0.2
      tries=$((tries + 1))
    done
  done
  for i in $(seq 0 "$n"); do
    for pid in $(processes "$i"); do kill -9 "$pid" 2> /dev/null || true; done
    ip netns del "$(name "$i")" 2> /dev/null || true
  done
  find /sys/fs/cgroup -depth -type d -path "*$cgroups*" -exec rmdir {} + 2> /dev/null || true
  ;;
esac
