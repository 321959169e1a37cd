#!/bin/sh
# Usage: check-libraries.sh LIBRARIES PROGRAM...
# Fails if a program needs libraries that are in neither the image nor the search path LIBRARIES, and lists all of them
# (a normal start reports only the first). Uses the image's loader and runs no user code, because image builds have
# access to the host network.
set -eu
export LC_ALL=C
libraries=$1
shift
missing=$(for program in "$@"; do
  LD_LIBRARY_PATH=$libraries LD_TRACE_LOADED_OBJECTS=1 ld.so "$program" 2>&1 || true
done | sed -n "s/^	\(.*\) => not found.*/\1/p; s/.*: version \`\(.*\)' not found.*/\1/p" | sort -u | xargs)
if [ -n "$missing" ]; then
  echo "your build is missing $missing: build it on Debian 13, or put the libraries next to it and pass that folder"
  exit 1
fi
