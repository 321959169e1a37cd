#!/bin/bash
# Runs before systemd starts in a guest with virtual time, whose kernel keeps its modules when a node reboots. On a machine, the
# sysctls of a module do not exist when systemd-sysctl runs, unless modules-load.d names it (sysctl.d(5)). This hides them.
set -eu
shopt -s nullglob
declare -A SYSCTL_FOLDERS=([ip_vs]=net/ipv4/vs [nf_conntrack]=net/netfilter [br_netfilter]=net/bridge [ipip]=net/ipv4/conf/tunl0)

mapfile -t names < <(grep -shE '^\s*\w' /{etc,usr/lib,usr/local/lib}/modules-load.d/*.conf /dev/null)
# modprobe logs the names.
loaded=$([ ${#names[@]} -eq 0 ] || modprobe --show-depends --all "${names[@]}" 2> /dev/null || true)

settings=/run/systemd/system/systemd-sysctl.service.d
mkdir -p $settings
echo '[Service]' > $settings/lab-modules.conf
for module in "${!SYSCTL_FOLDERS[@]}"; do
  [[ $loaded != *"/$module.ko"* ]] || continue
  echo "InaccessiblePaths=-/proc/sys/${SYSCTL_FOLDERS[$module]}" >> $settings/lab-modules.conf
  echo "$module ${SYSCTL_FOLDERS[$module]}" >> /run/lab/late-modules
done
