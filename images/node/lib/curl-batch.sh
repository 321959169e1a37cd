#!/bin/sh
# Usage: curl-batch.sh VIP COUNT SUMMARY CONFIG
# Runs COUNT sequential transfers in one curl process, which stops at the first failure. CONFIG has the options of one
# transfer, in curl's config file syntax. The first line of output lists their source ports, which curl does not report if
# it cannot connect. If SUMMARY is =TEXT, the output of `summarize TEXT` replaces the responses.
set -eu
ports=$(request -r -n "$2" "$1" 1)
summary=$3 config=$4 prefix=/tmp/curl-$$-
# shellcheck disable=SC2086 # joins the lines
echo $ports
set --
transfers=
for port in $ports; do
  # curl never reuses a connection that has a different source port.
  transfers="${transfers:+$transfers
--next}
$config
--local-port $port${summary:+
--include
--raw
--output $prefix$port}"
  set -- "$@" "$prefix$port"
done
[ -z "$summary" ] || trap 'summarize "${summary#=}" "$@"' EXIT
# Once reopened, stderr is buffered. curl would otherwise write its results there one byte at a time.
curl --disable --stderr /dev/stderr --silent --fail-early --config - << END
$transfers
END
