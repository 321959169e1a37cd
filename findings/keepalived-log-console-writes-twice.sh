#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1).
# Behaviour: without a syslog daemon, --log-console writes each line twice: to standard error, and to /dev/console.
#   --no-syslog prevents the second write.
# Guessed: only standard error gets the log, since that is where it appears in a container.
# Seen: with --log-console alone, both get the log. With --no-syslog too, only standard error does.
. "$(dirname "$0")/lib/debian.bash"
((EUID == 0)) || skip "This needs root."
guest_install root trixie keepalived=1:2.3.3-1

seen=$(unshare --mount --net --pid --fork chroot "$WORK/root" bash -s << 'ROOT'
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
touch /dev/null
printf '%s\n' 'global_defs {' 'router_id lb1' '}' > /tmp/conf
for options in --log-console '--log-console --no-syslog'; do
  : > /dev/console
  timeout 3 keepalived --dont-fork $options --use-file /tmp/conf 2> /tmp/stderr < /dev/null
  for file in /tmp/stderr /dev/console; do
    [[ -s $file ]] && state='has the log' || state='is empty'
    echo "$options: ${file##*/} $state"
  done
done
ROOT
)
expect "$seen" << 'SEEN'
--log-console: stderr has the log
--log-console: console has the log
--log-console --no-syslog: stderr has the log
--log-console --no-syslog: console is empty
SEEN
