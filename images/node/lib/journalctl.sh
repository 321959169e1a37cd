#!/bin/sh
# Installed as journalctl.
echo "A lab node has no journal. To read its log, run this outside the node: lab logs LAB $(hostname)" >&2
exit 1
