#!/bin/sh
# The module loader of a node's own User-Mode Linux. Reports the modules that it lacks to guest-watch.
/usr/sbin/modprobe "$@" || exec /usr/local/bin/guest-modprobe --report "$@"
