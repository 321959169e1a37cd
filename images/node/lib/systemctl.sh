#!/bin/sh
# Usage: systemctl [OPTION...] ACTION UNIT...
#        service NAME ACTION
#        /etc/init.d/NAME ACTION
# Controls the node's programs with the commands that scripts and tutorials use. The exit codes are those of systemctl(1).
case ${0##*/} in
  systemctl) ;;
  service) set -- "${2-}" "${1-}" ;;
  *) set -- "${1-}" "${0##*/}" ;;
esac
action='' names='' quiet=''
for word; do
  case $word in
    -q | --quiet) quiet=yes ;;
    --now) [ "$action" = disable ] && action=stop || action=start ;;
    -*) ;;
    enable | disable) action=${action:-$word} ;;
    *) [ -z "$action" ] && action=$word || names="$names ${word%.service}" ;;
  esac
done

report() { [ -n "$quiet" ] || echo "$1"; }

# The fault `disable` creates the file.
start() {
  [ ! -e "/run/disabled-$1" ] || { echo "Job for $1.service failed." >&2 && return 1; }
  pidof -q "$1" || svc start "$1"
}

result=0
for name in $names; do
  case $action in
    start) start "$name" ;;
    stop) ! pidof -q "$name" || svc stop "$name" ;;
    restart | try-restart | reload-or-restart) { ! pidof -q "$name" || svc stop "$name"; } && start "$name" ;;
    reload) pidof -q "$name" && status=$(svc status "$name") && kill -s HUP "${status##* }" ;;
    is-active) if pidof -q "$name"; then report active; else report inactive && (exit 3); fi ;;
    status) if pidof -q "$name"; then report 'Active: active (running)'; else report 'Active: inactive (dead)' && (exit 3); fi ;;
    is-enabled) report enabled ;;
    enable | disable | preset | reset-failed) ;;
    *) echo "a lab node has no systemd and does not support \"$action\"; see svc" >&2 && false ;;
  esac || result=$?
done
exit $result
