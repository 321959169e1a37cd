#!/bin/sh
# PID 1 of a blank node's kernel. Lets lvslab's init set up the network as an ordinary process, and then becomes systemd.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
trap 'exec /usr/lib/systemd/systemd' USR1
setsid /usr/local/lib/lab/guest-init &
wait
