#!/bin/sh
# Prints the DPVS version, the idle mode of its threads and, if it has LACP bonds, how they are kept alive.
set -eu
/usr/local/dpvs/bin/dpvs -v 2>&1 | sed -n 's/^dpvs version: *\([^,]*\).*/\1/p'
cat /run/dpvs.threads
if [ -e /run/dpvs.lacp ]; then cat /run/dpvs.lacp; fi
