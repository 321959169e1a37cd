#!/bin/bash
# Usage: setup.sh SCRIPT
# Runs the user's setup script and reports the line that failed, under the script's name in the lab file. Bash must be
# called with -Eeu.
# shellcheck disable=SC2154 # the trap assigns it
trap 'code=$?; echo "$(cat /lab/setup.name):$LINENO: \"$BASH_COMMAND\" exited with code $code" >&2' ERR
script=$1
shift
# shellcheck source=/dev/null
. "$script"
