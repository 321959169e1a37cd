#!/bin/sh
# Usage: dpvs-setup.sh INTERVAL_SECONDS TIMEOUT_SECONDS PORT...
# After each DPVS start, waits for its ports, runs /lab/dpvs.commands and creates /run/dpvs.ready. A command that starts
# with `- ` may fail. Then polls DPVS with the given interval and timeout. While DPVS is healthy, OSPF announces a kernel route
# for each VIP in /lab/dpvs.announced. These are blackhole routes because DPVS handles the packets.
set -eu
interval_seconds=$1
shift
lib=${0%/*}
configured=
announced='proto boot'
# FRR ignores routes with protocol redirect. For IPv6, `ip route del blackhole` deletes the route with the lowest metric,
# whatever its type, which must not be the one that OSPF has learned from another director.
withdrawn='proto redirect metric 1'
attributes=$announced

configure() {
  while read -r command; do
    # shellcheck disable=SC2086 # generated arguments, without spaces or globs
    ${command#- } < /dev/null || [ "${command#- }" != "$command" ] || {
      echo "DPVS setup failed: $command"
      exit 1
    }
  done < /lab/dpvs.commands
}

# Usage: set_routes ATTRIBUTES
# Changes only the routes that exist, so that a VIP whose route a quorum script has deleted stays withdrawn.
set_routes() {
  [ "$1" != "$attributes" ] || return 0
  while read -r vip; do
    # shellcheck disable=SC2086 # lists of words
    if ip route del blackhole "$vip" $attributes 2> /dev/null; then ip route replace blackhole "$vip" $1; fi
  done < /lab/dpvs.announced
  attributes=$1
}

# Usage: is_healthy TIMEOUT_SECONDS PORT...
# Once DPVS is configured, only the announcements depend on whether it responds.
is_healthy() {
  [ -n "$pid" ] && [ -d "/proc/$pid" ] || return 1
  [ "$pid" != "$configured" ] || [ -s /lab/dpvs.announced ] || return 0
  "$lib/dpvs-alive.sh" "$@"
}

while :; do
  pid=
  read -r pid 2> /dev/null < /run/dpvs.pid || true
  if is_healthy "$@"; then
    if [ "$pid" != "$configured" ]; then
      configure
      configured=$pid
      # A new DPVS starts with all VIPs.
      set_routes "$withdrawn"
      # shellcheck disable=SC2086 # a list of words
      while read -r vip; do ip route replace blackhole "$vip" $withdrawn; done < /lab/dpvs.announced
      # A running keepalived configured the previous DPVS process, so restart it. A new one waits for the ready file.
      keepalived_status=$(svc status keepalived 2> /dev/null) || keepalived_status=
      echo ready > /run/dpvs.ready
      case $keepalived_status in *running*) svc stop keepalived && svc start keepalived ;; esac
    fi
    set_routes "$announced"
  else
    set_routes "$withdrawn"
  fi
  if [ -e /run/dpvs.ready ]; then sleep "$interval_seconds"; else sleep 0.02; fi
done
