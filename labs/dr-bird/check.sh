#!/bin/sh
# Announces the VIP while keepalived has a real server in the table.
while :; do
  if ipvsadm -Ln -t 198.51.100.7:80 | grep -q Route; then action=enable; else action=disable; fi
  birdc -s /run/bird.ctl "$action" vip > /dev/null
  sleep 1
done
