#!/bin/sh
# uml.sh MEGABYTES INIT LINK...: runs a User-Mode Linux kernel on this container's files, with an interface for each link:
# tap,DEVICE,MTU or raw,DEVICE,MTU.
#
# initcall_blacklist=raid6_init: the kernel would spend 0.85 s of its 0.95 s of boot measuring RAID-6 code.
# nf_conntrack.hashsize: with the default for 192 MB a node ran out of entries after 1536 connections; the kernel's
# maximum number of tracked connections is eight times this value.
set -eu
megabytes=$1 init=$2
shift 2
n=0
for link; do
  shift
  mtu=${link##*,} link=${link%,*}
  set -- "$@" "vec$n:transport=${link%,*},ifname=${link#*,},mtu=$mtu"
  n=$((n + 1))
done
# A blank node's files are on a disk. See images/machine.
[ ! -e /lab/machine/disk ] || set -- "$@" ubda=/lab/machine/disk
# The guest's memory is a file in this folder, which must allow execution.
export TMPDIR="${UML_MEMORY_FOLDER-/dev/shm}" HOME=/dev/shm
# umlstub.so fixes sporadic fork failures in the guest, umlwake.so sporadic packet delays, and umlreboot.so the
# network after a reboot. See src/preload/.
exec env LD_PRELOAD="/usr/local/lib/umlstub.so /usr/local/lib/umlwake.so /usr/local/lib/umlreboot.so" linux.uml seccomp=auto "mem=${megabytes}M" rootfstype=hostfs root=/dev/root rw "init=$init" con=null con0=fd:0,fd:1 ssl=null quiet \
  initcall_blacklist=raid6_init nf_conntrack.hashsize=8192 "$@" < /dev/null
