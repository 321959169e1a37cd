#!/bin/bash
# Usage: hold-mysql.sh ADDRESS PORT held|idle NUMBER
# Opens a session of the MariaDB client, and prints each response as a line in the probe's format (probe.c). A `held`
# session sends ten queries per second, and an `idle` one sends one more for each line on stdin. Both end with stdin.
set -eu
timeout=()
[ "$3" = idle ] || timeout=(-t 0.1)
query() { echo 'select @@report_host;'; }
{
  query
  # An exit code above 128 is a timeout.
  while read -r "${timeout[@]}" || [ $? -gt 128 ]; do query; done
  # The client may be waiting for a response.
  pkill -P $$ -x mariadb
} | mariadb -h "$1" -P "$2" -N -B --unbuffered --skip-reconnect --connect-timeout=3 2>&1 |
  while read -r line; do
    now_us=${EPOCHREALTIME/./}
    start="{\"target\":0,\"kind\":\"$3\",\"n\":$4,\"at\":$now_us,\"end\":$now_us,\"lag\":0"
    case $line in
      # Before an error, the client repeats the query between dashes.
      ERROR*) echo "$start,\"ok\":false,\"why\":\"lost\"}" ;;
      '' | -* | *' '*) ;;
      *) echo "$start,\"ok\":true,\"server\":\"$line\"}" ;;
    esac
  done
