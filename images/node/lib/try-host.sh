#!/bin/sh
# Usage: try-host.sh SCRIPT...
# Prints the host kernel's version. Succeeds if the capability probes pass in this container.
set -eu
uname -r
for script; do sh -eu "$script"; done
