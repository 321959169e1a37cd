#!/bin/sh
# library-packages.sh LIBRARY...: prints the Debian packages of libraries such as libIPSec_MB.so.2, by the rule for their names
# (Debian Policy, 8.1).
set -eu
printf '%s\n' "$@" | LC_ALL=C sed -E 's/([0-9])\.so\./\1-/; s/\.so(\.|$)//; y/_/-/; s/.*/\L&/' | paste -sd ' ' -
