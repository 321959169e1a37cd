#!/bin/sh
# Usage: curl-batch.sh VIP COUNT POST_BYTES SUMMARY CONFIG [SOURCE...]
# Runs COUNT sequential transfers in one curl process, which stops at the first failure. CONFIG has the options of one
# transfer, in curl's config file syntax. The transfers rotate through the SOURCE addresses, and are GET requests if
# POST_BYTES is 0. The first line of output lists their source ports, which curl does not report if it cannot connect.
# If SUMMARY is =TEXT, the output of `summarize TEXT` replaces the responses.
set -eu
ports=$(request -r -n "$2" "$1" 1)
post_bytes=$3 summary=$4 config=$5
shift 5
if [ "$post_bytes" -gt 0 ] || [ -n "$summary" ]; then
  folder=$(mktemp -d)
  trap 'rm -rf "$folder"' EXIT
  cd "$folder"
  [ "$post_bytes" = 0 ] || head -c "$post_bytes" /dev/zero > "${body:=body}"
fi
# shellcheck disable=SC2086 # joins the lines
echo $ports
separator='' code=0
for port in $ports; do
  # curl never reuses a connection that has a different source port.
  printf '%s\n' "$separator" "$config" "--local-port $port" "${body:+--data-binary @$body}" "${1:+--interface $1}"
  [ -z "$summary" ] || printf '%s\n' --include --raw "--output $port"
  separator=--next
  if [ $# -gt 0 ]; then
    set -- "$@" "$1"
    shift
  fi
done | curl --disable --silent --fail-early --config - || code=$?
# shellcheck disable=SC2086 # one file for each port
[ -z "$summary" ] || summarize "${summary#=}" $ports
exit "$code"
