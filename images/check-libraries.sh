#!/bin/sh
# check-libraries.sh LIBRARIES PROGRAM...: fails if programs of the user's lack libraries in an image, and those in the folder LIBRARIES,
# with the names of all: the loader of a program that starts stops at the first. The image's own loader looks for them, and
# nothing of the user's runs: a build has the network of the engine's machine.
set -eu
export LC_ALL=C
libraries=$1
shift
lacks=$(for program in "$@"; do
  LD_LIBRARY_PATH=$libraries LD_TRACE_LOADED_OBJECTS=1 ld.so "$program" 2>&1 || true
done | sed -n "s/^	\(.*\) => not found.*/\1/p; s/.*: version \`\(.*\)' not found.*/\1/p" | sort -u | xargs)
if [ -n "$lacks" ]; then
  echo "your build is missing $lacks: build it on Debian 13, or put libraries beside it and name the folder"
  exit 1
fi
