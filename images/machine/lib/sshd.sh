#!/bin/sh
# Usage: sshd.sh USER PUBLIC_KEY
# Serves one ssh connection on its standard streams, whatever has been done to the node's own sshd and firewall.
set -eu
# Ansible takes a login for the end of a reboot.
case $(systemctl is-system-running 2> /dev/null) in
  running | degraded) ;;
  *) echo "$(uname -n) is booting or shutting down" >&2 && exit 1 ;;
esac
# A real machine has the account that its inventory names.
if ! id -- "$1" > /dev/null 2>&1; then
  groupadd --force -- "$1"
  useradd --create-home --shell /bin/bash --gid "$1" --groups lab -- "$1"
fi
mkdir -p /run/sshd
exec /usr/sbin/sshd -i -f /dev/null -h /lab/machine/ssh_host_ed25519_key \
  -o UsePAM=yes -o PAMServiceName=lab-sshd -o AuthenticationMethods=publickey -o AuthorizedKeysFile=none -o PrintMotd=no \
  -o "AuthorizedKeysCommand=/usr/bin/echo $2" -o AuthorizedKeysCommandUser=nobody \
  -o 'Subsystem=sftp /usr/lib/openssh/sftp-server'
