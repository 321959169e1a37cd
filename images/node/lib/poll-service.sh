#!/bin/bash
# Usage: poll-service.sh SECONDS PATTERN COMMAND...
# Runs COMMAND until its output matches PATTERN, and prints the last output. Fails after SECONDS. The words of COMMAND may
# have the escapes of printf's %b.
set -eu
deadline=$((SECONDS + $1)) pattern=$2 command=()
for word in "${@:3}"; do
  printf -v word %b "$word"
  command+=("$word")
done
until output=$("${command[@]}") && [[ $output =~ $pattern ]]; do
  [ "$SECONDS" -lt "$deadline" ] || break
  sleep 0.05
done
printf '%s\n' "$output"
[[ $output =~ $pattern ]]
