#!/bin/sh
# Runs a program from a custom FRR build once, so that the loader reports any missing library.
set -eu
"$1" --version > /dev/null
