#!/bin/sh
# run-parallel.sh COMMAND...: runs commands side by side, each given as lines with a word each. Prints a line for each that has ended:
# its number, from 0, its exit code, and its output, in which \r stands for the end of a line.
set -uf
IFS='
'
number=0
for command; do
  (
    # shellcheck disable=SC2086 # its words are to be split
    set -- $command
    output=$("$@") && code=0 || code=$?
    printf '%s %s %s\n' "$number" "$code" "$(printf '%s' "$output" | tr '\n' '\r')"
  ) &
  number=$((number + 1))
done
wait
