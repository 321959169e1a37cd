#!/bin/sh
# Tests whether the kernel has dummy devices. Creating one loads the module.
set -eu
ip link add probe0 type dummy
ip link del probe0
