#!/bin/sh
# Installed as tcpdump. Debian's switches to the user `tcpdump`, for which most nodes lack the capabilities.
exec /usr/bin/tcpdump -Z root "$@"
