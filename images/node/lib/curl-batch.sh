#!/bin/sh
# Usage: curl-batch.sh VIP COUNT POST_BYTES CONFIG [SOURCE...]
# Runs COUNT sequential transfers in one curl process, which stops at the first failure. CONFIG has the options of one
# transfer, in curl's config file syntax. The transfers rotate through the SOURCE addresses, and are GET requests if
# POST_BYTES is 0. The first line of output lists their source ports, which curl does not report if it cannot connect.
set -eu
ports=$(request -r -n "$2" "$1" 1)
post_bytes=$3 config=$4
shift 4
if [ "$post_bytes" -gt 0 ]; then
  body=$(mktemp)
  trap 'rm -f "$body"' EXIT
  head -c "$post_bytes" /dev/zero > "$body"
fi
# shellcheck disable=SC2086 # joins the lines
echo $ports
separator=
for port in $ports; do
  # curl never reuses a connection that has a different source port.
  printf '%s\n' "$separator" "$config" "--local-port $port" "${body:+--data-binary @$body}" "${1:+--interface $1}"
  separator=--next
  if [ $# -gt 0 ]; then
    set -- "$@" "$1"
    shift
  fi
done | curl --disable --silent --fail-early --config -
