#!/bin/bash
# Installed as modprobe in a guest with virtual time. Its kernel may have the module from another node or an earlier boot, so
# only this log shows what a node loads itself.
[ -d /run/lab ] || mkdir -p /run/lab
printf '%s\n' "$@" >> /run/lab/modules
exec -a modprobe /usr/bin/kmod "$@"
