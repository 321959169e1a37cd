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
      rm -f "$path" "/lab/files$path"
    fi
  done < paths
}

# Usage: reload_program NAME
reload_program() {
  status=$(svc status "$1")
  pid=${status##* }
  case $status in
    *' running '*) ;;
    *)
      svc start "$1"
      return
      ;;
  esac
  # The caller confirms a reload of keepalived, which keeps its processes.
  if [ "$1" = keepalived ]; then
    kill -s HUP "$pid"
    return
  fi
  workers=$(pgrep -d ' ' -P "$pid") || true
  kill -s HUP "$pid"
  # nginx tries to bind its ports for 2.5 s, and then goes on with its old workers and configuration.
  for _ in $(seq 80); do
    for worker in $(pgrep -P "$pid"); do
      case " $workers " in *" $worker "*) ;; *) return 0 ;; esac
    done
    sleep 0.05
  done
  echo "restarting $1, because the reload had no effect"
  svc stop "$1"
  svc start "$1"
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
    if [ -e /lab/environment ]; then
      while IFS= read -r variable; do export "${variable?}"; done < /lab/environment
    fi
    xargs -r -L 1 env < checks
    ;;
  revert)
    [ -e $folder/saved ] || exit 0
    cd $folder
    install_files old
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
      [ -e "new$path" ] || rm -f "$path" "/lab/files$path"
    done < paths
    ;;
esac
