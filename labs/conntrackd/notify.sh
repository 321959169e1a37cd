#!/bin/sh
# keepalived passes the new state as the third argument.
case $3 in
  MASTER)
    conntrackd -c # commit the peer's connections to the kernel
    conntrackd -f # empty the caches
    conntrackd -R # read the kernel's table
    conntrackd -B # send it to the peer
    ;;
  BACKUP)
    conntrackd -t # let this director's old entries expire
    conntrackd -n # ask the master for its connections
    ;;
esac
