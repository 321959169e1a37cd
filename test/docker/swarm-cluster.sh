#!/bin/sh
# Engines that make a swarm on one machine: up FOLDER 1 | add FOLDER I | kill FOLDER I | down FOLDER N
# The engines that are added have the images that the first one has when they are.
# Each engine has a network namespace of its own, whose card is on a bridge in a namespace beside them (in the machine's own
# one, its rules would drop what the bridge forwards), a host name and a /run of its own.
set -eu
what=$1 folder=$2 n=$3
name() { echo "lvst$1"; }
cgroups=${BED_CGROUP:-/lvst}

# Every process of an engine: its own, by their network namespace, and those in containers, by their cgroup.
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
  # nsenter, because `ip netns exec` hides the cgroups. A task mounts /var/run/docker.sock of the machine where it runs: so each
  # engine has a /run of its own, in which that is its own socket and not the one of this machine.
  # shellcheck disable=SC2016 # it is the inner shell that knows them
  nsenter --net="/run/netns/$(name "$i")" unshare -u -m --propagation private sh -c '
    mount --bind "$1/run" /run; hostname "$2"; shift 2; exec "$@"' sh "$folder/$i" "engine$i" \
    dockerd -H unix:///run/docker.sock --data-root "$folder/$i/data" --exec-root "$folder/$i/exec" \
      --pidfile "$folder/$i/pid" --insecure-registry 10.213.0.0/24 --bridge none --iptables=false --ip6tables=false \
      --cgroup-parent "$cgroups/$i" > "$folder/$i/log" 2>&1 &
}

case $what in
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
  # An engine that a machine lost: the engine, its containers and its part of the network, all at once.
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
