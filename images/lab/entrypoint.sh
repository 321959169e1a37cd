#!/bin/sh
# Runs `lab` as the owner and group of the working folder, so that the caller owns its output, and adds the engine
# socket's group. Stays root only if root owns the folder or the user could not access the socket.
set -eu
socket=${LAB_SOCKET:-/var/run/docker.sock}
set -- node /opt/lvslab/bin/lab "$@"
user=$(stat -c %u "$PWD") # not `.`: root without capabilities cannot search a private folder
if [ "$(id -u)" -ne 0 ] || [ "$user" -eq 0 ]; then exec "$@"; fi
group=$(stat -c %g "$PWD")
groups=$group
if [ -S "$socket" ]; then
  case $(stat -c %a "$socket") in
    *[67]?) groups=$group,$(stat -c %g "$socket") ;;
    *[67]) ;;
    *) if [ "$(stat -c %u "$socket")" -ne "$user" ]; then exec "$@"; fi ;;
  esac
fi
exec setpriv --reuid "$user" --regid "$group" --groups "$groups" --inh-caps=-all --bounding-set=-all -- "$@"
