#!/usr/bin/env bash
# Version: User-Mode Linux 7.2.7 (Debian's 7.2um1).
# Behaviour: User-Mode Linux reboots by executing itself again, and keeps the descriptors of its tap devices open. The new kernel
#   cannot attach to a tap that they still own, so its vector NIC does not come up.
# Guessed: a reboot closes the NICs, as it does the disks.
# Seen: `ip link set vec0 up` succeeds in the first boot, and fails in the second.
. "$(dirname "$0")/lib/debian.bash"
unshare --map-root-user --net ip tuntap add tap0 mode tap || skip "This user cannot create a tap device in a namespace."
kernel_install kernel forky 7.2um1
guest_install root trixie

cat > "$WORK/root/init" << 'INIT'
#!/bin/bash
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
if [[ -s /output ]]; then boot=second next=o; else boot=first next=b; fi
if ip link set vec0 up; then echo "$boot boot: vec0 is up"; else echo "$boot boot: vec0 does not come up"; fi >> /output
sync
echo $next > /proc/sysrq-trigger
sleep 10
INIT
chmod +x "$WORK/root/init"
# shellcheck disable=SC2016
setsid --wait timeout -k 5 60 unshare --map-root-user --net sh -c 'ip tuntap add tap0 mode tap && ip link set tap0 up && exec "$@"' - \
  env -C "$WORK/kernel/usr/lib/x86_64-linux-gnu" LD_LIBRARY_PATH=. HOME="$WORK" "$WORK/kernel/usr/bin/linux.uml" \
  mem=128M seccomp=auto root=/dev/root rootfstype=hostfs "rootflags=$WORK/root" rw init=/init initcall_blacklist=raid6_init \
  vec0:transport=tap,ifname=tap0 con=null con0=null,fd:1 ssl=null quiet < /dev/null > "$WORK/console" 2>&1 || true
[[ -e $WORK/root/output ]] || skip "User-Mode Linux does not boot here: $(tail -n 5 "$WORK/console")"

expect "$(cat "$WORK/root/output")" << 'SEEN'
first boot: vec0 is up
second boot: vec0 does not come up
SEEN
