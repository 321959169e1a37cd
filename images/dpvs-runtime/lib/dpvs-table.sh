#!/bin/sh
# Usage: dpvs-table.sh MARKER
# Prints the ipvsadm listings of a DPVS director, separated by MARKER lines.
set -eu
marker=$1
ipvsadm -ln
echo "$marker"
ipvsadm -ln --stats --exact
echo "$marker"
ipvsadm -ln --rate
echo "$marker"
ipvsadm -ln --thresholds
