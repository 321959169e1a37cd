#!/bin/sh
# Changes the configuration of a running node in two phases.
#
#   edit.sh stage    unpack the edit from stdin, install its files and validate them. No program is reloaded
#   edit.sh revert   put the previous files back
#   edit.sh commit   change the network and reload the programs. Prints what the user should know
#
# The edit is a tar archive, built by src/deploy/edit/apply-edit.ts:
#   paths      the files to install from new/, or to delete if they are not there
#   checks     commands that validate them
#   modules, sysctl.conf, ip.batch, tc.batch   additions and removals, in the formats of init.sh
#   programs   the programs to reload, each followed by its new readiness conditions
set -eu
exec 2>&1
folder=/lab/edit

# Usage: install_files ROOT [keep-scripts]
install_files() {
  while IFS= read -r path; do
    if [ -e "$1$path" ]; then
      [ -d "${path%/*}/" ] || mkdir -p "${path%/*}"
      cp -p "$1$path" "$path.next"
      mv "$path.next" "$path"
    elif [ $# = 1 ] || [ ! -x "$path" ]; then
      rm -f "$path"
    fi
  done < paths
}

run_checks() {
  if [ -e /lab/environment ]; then
    while IFS= read -r variable; do export "${variable?}"; done < /lab/environment
  fi
  xargs -r -L 1 env < checks
}

# Usage: get_pid NAME
# Fails if the program is not running.
get_pid() {
  status=$(svc status "$1")
  case $status in *' running '*) echo "${status##* }" ;; *) return 1 ;; esac
}

# Usage: wait_for_new_worker PID OLD_WORKERS
# nginx tries to bind its ports for 2.5 s. It then keeps its old workers and configuration, or exits if it has none.
wait_for_new_worker() {
  for _ in $(seq 80); do
    for worker in $(pgrep -P "$1"); do
      case " $2 " in *" $worker "*) ;; *) return 0 ;; esac
    done
    sleep 0.05
  done
  return 1
}

# Usage: reload_program NAME
reload_program() {
  # The caller confirms a reload of keepalived, which keeps its processes.
  if [ "$1" = keepalived ]; then
    if pid=$(get_pid "$1"); then kill -s HUP "$pid"; else svc start "$1"; fi
    return
  fi
  if pid=$(get_pid "$1"); then
    workers=$(pgrep -d ' ' -P "$pid") || true
    kill -s HUP "$pid"
    ! wait_for_new_worker "$pid" "$workers" || return 0
    echo "restarting $1, because the reload had no effect"
    svc stop "$1"
  fi
  svc start "$1"
  pid=$(get_pid "$1") && wait_for_new_worker "$pid" '' && return
  # Only with `master_process off` does nginx serve requests without workers.
  nginx -T 2> /dev/null | grep -Eq '^[^#]*master_process\s+"?off' && get_pid "$1" > /dev/null && return
  echo "$1 did not start with its new configuration"
  exit 1
}

case $1 in
  stage)
    rm -rf $folder
    mkdir -p $folder/old
    cd $folder
    tar -x --no-same-owner
    while IFS= read -r path; do
      [ ! -e "$path" ] || cp -pL --parents "$path" old
    done < paths
    : > saved
    # keepalived runs its old scripts until it reloads.
    install_files new keep-scripts
    run_checks
    ;;
  revert)
    [ -e $folder/saved ] || exit 0
    cd $folder
    install_files old
    # The checks also create and delete the users that the files need.
    run_checks > /dev/null || true
    ;;
  commit)
    cd $folder
    [ ! -s modules ] || xargs -L 1 env < modules > /dev/null
    [ ! -s sysctl.conf ] || sysctl -q -p sysctl.conf
    [ ! -s ip.batch ] || ip -batch ip.batch
    [ ! -s tc.batch ] || tc -batch tc.batch
    while read -r program conditions; do
      reload_program "$program"
      for condition in $conditions; do
        # shellcheck disable=SC2016 # expanded by the inner shell
        timeout 10 sh -c 'until nodectl await "$1"; do sleep 0.02; done' sh "$condition" || {
          echo "$program is not ready after its reload: $condition"
          exit 1
        }
      done
    done < programs
    while IFS= read -r path; do
      [ -e "new$path" ] || rm -f "$path"
      # A restart would install the old copy. It is given the user's current files again.
      rm -f "/lab/files$path"
    done < paths
    ;;
esac
