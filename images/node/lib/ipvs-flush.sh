#!/bin/sh
# Usage: ipvs-flush.sh flush|restore
# Empties the IPVS table, or restores the services that are still missing as they were before.
set -eu
saved=/run/flushed-table

# A rule's service is everything between its command and its first other option.
# shellcheck disable=SC2016 # an awk program
service='function service() { return $2 " " $3 ($4 == "-6" ? " -6" : "") }'

# ipvsadm-save omits connection limits, and sorts real servers although sh depends on their order. Take both from the
# unsorted listing, in which the newest server comes first.
save() {
  { ipvsadm -Sn; ipvsadm -Ln --nosort --thresholds; } | awk "$service"'
    BEGIN { option["TCP"] = "-t"; option["UDP"] = "-u"; option["SCTP"] = "--sctp-service"; option["FWM"] = "-f" }
    $1 == "-A" { print }
    $1 == "-a" { rule[service(), $4 == "-6" ? $6 : $5] = $0 }
    $1 in option { key = option[$1] " " $2 ($3 == "IPv6" ? " -6" : "") }
    $1 == "->" && (key, $2) in rule { servers = rule[key, $2] " -x " $3 " -y " $4 "\n" servers }
    END { printf "%s", servers }'
}

case $1 in
  flush)
    rules=$(save)
    [ -z "$rules" ] || echo "$rules" > "$saved"
    [ -e "$saved" ] || { echo 'the table has no services' >&2; exit 1; }
    ipvsadm -C
    ;;
  restore)
    [ -e "$saved" ] || exit 0
    # The exit code of ipvsadm -R covers only the last rule.
    errors=$(ipvsadm -Sn | awk "$service"'
      FILENAME == "-" { present[service()]; next }
      !(service() in present)' - "$saved" | ipvsadm -R 2>&1) || true
    [ -z "$errors" ] || { echo "$errors" >&2; exit 1; }
    rm "$saved"
    ;;
esac
