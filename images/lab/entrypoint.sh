#!/bin/sh
# Runs `lab` with the user and group of the working folder, so that what it writes there is the caller's own, and with the
# group of the engine's socket. It stays root only where the working folder or a socket without a group's rights is root's.
set -eu
socket=${LAB_SOCKET:-/var/run/docker.sock}
set -- node /opt/lvslab/bin/lab "$@"
user=$(stat -c %u "$PWD") # not `.`: a private folder lets root without its capabilities not look inside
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
