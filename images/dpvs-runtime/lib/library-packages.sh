#!/bin/sh
# Usage: library-packages.sh LIBRARY...
# Derives Debian package names from library names such as libIPSec_MB.so.2 (Debian Policy, 8.1).
set -eu
printf '%s\n' "$@" | LC_ALL=C sed -E 's/([0-9])\.so\./\1-/; s/\.so(\.|$)//; y/_/-/; s/.*/\L&/' | paste -sd ' ' -
