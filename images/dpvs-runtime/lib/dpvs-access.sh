#!/bin/sh
# Usage: dpvs-access.sh MARKER
# Prints the deny lists, the allow lists and, if they refer to any, the ipsets, with the marker between two listings.
set -eu
lists=$(ipvsadm -B && echo "$1" && ipvsadm -W)
echo "$lists"
echo "$1"
case $lists in *ipset:*) dpip ipset list ;; esac
