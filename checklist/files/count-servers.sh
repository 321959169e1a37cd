#!/bin/sh
# Usage: count-servers ENDPOINT [COUNT [CURL_OPTION...]]
# Sends requests, each on a new connection, and prints a line such as `rs1=3 rs2=3`, or `none`.
endpoint=$1 count=${2-6}
shift $(($# > 1 ? 2 : 1))
curl -s -m 0.8 --fail-early -H 'Connection: close' "$@" "http://$endpoint/?[1-$count]" |
  sed -n 's/^I am \([^,]*\),.*/\1/p' | sort | uniq -c |
  awk '{ printf "%s%s=%s", (NR > 1 ? " " : ""), $2, $1 } END { print NR ? "" : "none" }'
