#!/bin/sh
# Configures a container or guest from the files in /lab before its services start. Logs each step and stops at the
# first failure. Global sysctls come first so that they apply when interfaces come up; per-link sysctls follow once the
# links exist.
set -eu
# Merge stderr into stdout to keep the output in order.
exec 2>&1
lib=${0%/*}
tab=$(printf '\t')

# step NAME [CODE]: a failure from here on exits with CODE, or with 1. Steps that apply the user's input have a code of
# their own, which must match USER_STEPS in src/deploy/start-failure.ts.
step() {
  echo "init: $1"
  failure_code=${2-1}
}
trap '[ $? -eq 0 ] || exit "${failure_code-1}"' EXIT

# Docker hides the image's hosts file behind an empty one if it does not set up the container's network.
# As on Debian, the node's own name resolves too.
[ -s /etc/hosts ] || printf '127.0.0.1 localhost\n127.0.1.1 %s\n::1 localhost ip6-localhost ip6-loopback\n' "$(uname -n)" > /etc/hosts

# The user's files are put in place in the node's kernel: a guest has its own /run, /tmp and /dev/shm. Existing
# folders stay unchanged, and links to folders (/var/run) are followed. A blank node keeps what the user has made of them.
if [ -d /lab/machine ] && { [ -e /lab/booted ] || [ -d /lab/copy ]; }; then rm -rf /lab/files; fi
if [ -d /lab/files ]; then
  step files 10
  cd /lab/files
  rm -f /lab/files.list /lab/files.tar # a script may have left a FIFO here during an earlier start
  find . -type f -print0 > /lab/files.list
  tar -c --null -T /lab/files.list -f /lab/files.tar
  tar -x --no-same-owner -C / -f /lab/files.tar
  cd /
fi

if [ -d /lab/copy ]; then
  step copy
  "$lib/copy.sh" unpack
fi

# A blank node does this earlier.
[ -z "${LAB_VIRTUAL_TIME-}" ] || [ -d /lab/machine ] || ln -sf "$lib/log-modprobe.sh" /usr/sbin/modprobe

# Load the required kernel modules; the file has one command per line.
step modules
while read -r command; do $command; done < /lab/modules > /dev/null

step sysctls 11
# Defaults that older kernels may reject.
[ ! -e /etc/sysctl-optional.conf ] || sysctl -q -p /etc/sysctl-optional.conf 2> /dev/null || true
sysctl -q -p /lab/sysctl.conf
step links 12
ip -batch /lab/links.batch
step "sysctls of links" 11
[ ! -s /lab/sysctl-links.conf ] || sysctl -q -p /lab/sysctl-links.conf
step addresses 13
ip -batch /lab/ip.batch
step offloads
set --
while read -r device; do set -- "$@" "$device"; done < /lab/offload
[ $# -eq 0 ] || nodectl offload "$@"
if [ -s /lab/tc.batch ]; then
  step filters
  tc -batch /lab/tc.batch
fi

[ ! -e /lab/copy/early.sh ] || "$lib/copy.sh" run early

if [ -e /lab/environment ]; then
  while IFS= read -r variable; do export "${variable?}"; done < /lab/environment
fi

# The users, folders and certificates that the user's files refer to.
if [ -e /lab/prepare.sh ]; then
  step prerequisites
  sh -eu /lab/prepare.sh
fi

if [ -e /lab/setup.sh ]; then
  step "$(cat /lab/setup.name)" 14
  bash -Eeu "$lib/setup.sh" /lab/setup.sh
fi

# After a restart, timers run before a test can start its own heartbeat here. See src/verify/collect/monitors.ts.
if [ -e /lab/booted ] && [ -z "${LAB_VIRTUAL_TIME-}" ]; then timeout 20 heartbeat 25 100 500 > /run/boot-heartbeat 2>&1 & fi
: > /lab/booted

# Validate all configurations in parallel. Each line holds a program, its file and the command to run.
[ -s /lab/checks ] || exit 0
step configurations 15
pids=
while IFS=$tab read -r _ _ command; do
  # shellcheck disable=SC2086 # generated arguments, without spaces or globs
  $command &
  pids="$pids $!"
done < /lab/checks
# shellcheck disable=SC2086 # word splitting is intended
set -- $pids
while IFS=$tab read -r program file _; do
  wait "$1" || {
    step "$program rejected $file" 15
    exit 1
  }
  shift
done < /lab/checks
