#!/bin/bash
# Usage: query-mysql.sh ADDRESS PORT COUNT TIMEOUT_MS BYTES
# Sends queries that contain BYTES bytes and return them, each in a session of its own. Prints the lines of `request`
# (request.c), and stops at the first failure.
set -eu
padding=$(printf "%$5s" | tr ' ' x)
for _ in $(seq "$3"); do
  start_us=${EPOCHREALTIME/./}
  output=$(timeout "$(($4 / 1000 + 1))" mariadb -h "$1" -P "$2" -N -B <<< "select @@report_host, '$padding'") || output=
  result=${output#*$'\t'} status=200
  [ "$result" = "$padding" ] || status=0 output=
  printf '{"status":%d,"port":0,"source":"","ms":%d,"bytes":%d,"unsent":0,"server":"%s","digest":0,"hasText":true,"answer":""}\n' \
    "$status" "$(((${EPOCHREALTIME/./} - start_us) / 1000))" "${#result}" "${output%%$'\t'*}"
  [ "$status" = 200 ] || break
done
