#!/bin/sh
# Usage: run-parallel.sh COMMAND...
# Runs commands concurrently. Each COMMAND is a newline-separated argv. As each one exits, prints a line with its
# zero-based index, its exit code and its output, with newlines replaced by \r.
set -uf
IFS='
'
number=0
for command; do
  (
    # shellcheck disable=SC2086 # word splitting is intended
    set -- $command
    output=$("$@") && code=0 || code=$?
    printf '%s %s %s\n' "$number" "$code" "$(printf '%s' "$output" | tr '\n' '\r')"
  ) &
  number=$((number + 1))
done
wait
