#!/usr/bin/env bash
# Version: procps 4.0.2 (Debian's 2:4.0.2-3) and 4.0.4 (2:4.0.4-9), Linux 7.2.7.
# Behaviour: `sysctl -p` exits with 1 if a line that begins with "-" has a value that the kernel refuses, or a key that it lacks.
#   sysctl.conf(5) says that such a line's failure is ignored. The lines after it are applied.
# Guessed: exit code 0, so that a script under `set -e` can list settings that only some kernels have.
# Seen: exit code 1 in both cases and both versions, as without the prefix.
. "$(dirname "$0")/lib/debian.bash"
kernel_install kernel forky 7.2um1
guest_install bookworm bookworm procps=2:4.0.2-3
guest_install trixie trixie procps=2:4.0.4-9

seen=$(for release in bookworm trixie; do
  guest_run kernel $release << 'GUEST'
sysctl --version
for line in '-net.ipv4.fib_multipath_hash_policy = 9' '-net.ipv4.vs.absent = 1'; do
  sysctl -q net.ipv4.vs.sloppy_tcp=0
  printf '%s\n' "$line" 'net.ipv4.vs.sloppy_tcp = 1' > settings
  sysctl -q -p settings
  echo "exit code $?, next line gave $(sysctl -n net.ipv4.vs.sloppy_tcp)"
done
GUEST
done)
expect "$seen" << 'SEEN'
sysctl from procps-ng 4.0.2
sysctl: setting key "net.ipv4.fib_multipath_hash_policy": Invalid argument
exit code 1, next line gave 1
sysctl: cannot stat /proc/sys/net/ipv4/vs/absent: No such file or directory
exit code 1, next line gave 1
sysctl from procps-ng 4.0.4
sysctl: setting key "net.ipv4.fib_multipath_hash_policy": Invalid argument
exit code 1, next line gave 1
sysctl: cannot stat /proc/sys/net/ipv4/vs/absent: No such file or directory
exit code 1, next line gave 1
SEEN
