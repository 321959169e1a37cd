#!/bin/sh
# Changes the configuration of a running node in two phases.
#
#   edit.sh stage    unpack the edit from stdin, install its files and validate them
#   edit.sh revert   put the previous files back
#   edit.sh commit   change the network. The caller then reloads the programs and deletes their old scripts
#
# The edit is a tar archive, built by src/deploy/edit/apply-edit.ts:
#   paths      the files to install from new/, or to delete if they are not there
#   checks     commands that validate them
#   modules, sysctl.conf, ip.batch, tc.batch   additions and removals, in the formats of init.sh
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
    # A restart would install the old copy. It is given the user's current files again.
    while IFS= read -r path; do rm -f "/lab/files$path"; done < paths
    ;;
esac
