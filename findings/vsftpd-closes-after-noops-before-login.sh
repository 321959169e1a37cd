#!/usr/bin/env bash
# Version: vsftpd 3.0.5 (Debian's 3.0.5-0.2).
# Behaviour: before a login, vsftpd counts each NOOP as an error, and ends the connection at the eleventh. A client or health check
#   that keeps a control connection alive in this way loses it. FEAT is not counted. vsftpd.conf(5) has no setting for this limit.
# Guessed: a control connection stays open for as long as its client keeps sending commands.
# Seen: 10 of 20 NOOP commands got their usual reply, and 20 of 20 FEAT commands.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie vsftpd=3.0.5-0.2

seen=$(namespace_run root << 'SCRIPT'
printf '%s\n' listen=YES run_as_launching_user=YES seccomp_sandbox=NO isolate=NO isolate_network=NO anonymous_enable=YES \
  ftp_username=root > /tmp/vsftpd.conf
vsftpd /tmp/vsftpd.conf &
await listening 21
trap '' PIPE
for command in NOOP FEAT; do
  exec 3<> /dev/tcp/127.0.0.1/21
  read -r -t 5 _ <&3
  replies=0
  while ((replies < 20)) && printf '%s\r\n' $command 2> /dev/null >&3; do
    while read -r -t 5 line <&3 2> /dev/null && [[ $line != [0-9][0-9][0-9]\ * ]]; do :; done
    [[ $line == 530* || $line == 211* ]] || break
    replies=$((replies + 1))
  done
  echo "$command: $replies of 20"
done
SCRIPT
)
expect "$seen" << 'SEEN'
NOOP: 10 of 20
FEAT: 20 of 20
SEEN
