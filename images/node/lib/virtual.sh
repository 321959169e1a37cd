#!/bin/sh
# Runs a guest kernel with virtual time. See src/virtual/.
#
#   virtual.sh wait                            PID 1 of its container, which ends with the guest, or if none starts
#   virtual.sh hold N                          keeps the files of another image available, in the same PID namespace
#   virtual.sh run MEGABYTES SEED DATE COUNT   boots it with COUNT such images. Stdin and stdout are its link
set -eu
case $1 in
  wait)
    trap 'exit 0' TERM
    while sleep 120 & wait $! && pgrep -x linux.uml > /dev/null; do :; done
    ;;
  hold) exec sleep infinity "$2" ;;
  run)
    trap 'kill 1' EXIT
    for n in $(seq "$5"); do
      until pid=$(pgrep -xf "sleep infinity $n"); do sleep 0.01; done
      ln -s "/proc/$pid/root" "/dev/shm/$n"
    done
    # lpj and raid6_init: these measurements wait for timer ticks. The kernel signals its process group when it ends.
    # rng_init: this driver adds the entropy of the host, which no seed repeats.
    # lsm and cgroup_disable: nothing in a lab uses the others, which slow every system call and page fault.
    setsid --wait env TMPDIR=/dev/shm HOME=/dev/shm "LAB_SEED=$3" "LAB_DATE=$4" LD_PRELOAD="/usr/local/lib/umlstub.so /usr/local/lib/umlclock.so" \
      linux.uml seccomp=on "mem=$2M" rootfstype=hostfs root=/dev/root ro init=/usr/local/bin/guest-engine con=null con0=null,fd:2 ssl=null quiet \
      lpj=1 initcall_blacklist=raid6_init,rng_init lsm=yama cgroup_disable=memory \
      bonding.max_bonds=0 dummy.numdummies=0 ifb.numifbs=0 "IMAGES=$(($5 + 1))" 3<&0 4>&1 >&2 < /dev/null
    ;;
esac
