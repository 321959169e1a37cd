#!/bin/sh
# Installed as hostnamectl. The container engine mounts /etc/hostname and resets it at every start, so systemd cannot
# replace it. machine.sh applies the copy.
name=$(echo " $*" | sed -nE 's/ --pretty --static| --static//; s/^ (set-)?hostname ([^ -][^ ]*)$/\2/p')
[ -n "$name" ] || exec /usr/bin/hostnamectl "$@"
hostname "$name" && echo "$name" | tee /etc/static-hostname > /etc/hostname
