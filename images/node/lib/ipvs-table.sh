#!/bin/sh
# Usage: ipvs-table.sh MARKER
# Prints all ipvsadm listings of a director, separated by MARKER lines.
set -eu
marker=$1
ipvsadm -Ln
echo "$marker"
ipvsadm -Ln --stats --exact
echo "$marker"
ipvsadm -Ln --rate --exact
echo "$marker"
ipvsadm -Ln --thresholds
echo "$marker"
ipvsadm -Ln --tun-info
echo "$marker"
ipvsadm -L --timeout
