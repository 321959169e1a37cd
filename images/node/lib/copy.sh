#!/bin/bash
# Copies a node into a guest with virtual time. See src/deploy/machines/copy.ts.
#
#   copy.sh list         prints the files that have changed, each as `+PATH` or `-PATH` and a NUL. It changes nothing
#   copy.sh pack         prints a tar archive of the paths on stdin
#   copy.sh unpack       in the copy, at each boot: installs those files
#   copy.sh run NAME     in the copy: runs the commands of /lab/copy/NAME.sh, as if they were typed
set -eu
folder=/lab/copy

list() {
  if [ -d /lab/machine ]; then exec "${0%/*}/list-layer.py"; fi
  # In virtual time, nobody can have typed into it.
  [ -z "${LAB_VIRTUAL_TIME-}" ] || return 0
  cd /
  find . -xdev -regextype posix-extended -regex '\./(dev|fabric|lab|proc|run|sys|var/(cache|lib|log))' -prune \
    -o \( -type f -o -type l \) -cnewer /lab/booted -printf '+%P\0'
}

pack() {
  # tar exits with 1 if a file changes while it is read.
  tar --create --directory / --numeric-owner --sparse --no-recursion --ignore-failed-read --warning=none --null --files-from=- || [ $? -eq 1 ]
}

unpack() {
  cd /
  # A blank node has kept its disk. The lab sets up any other node again.
  if [ -e /lab/booted ] && [ -d /lab/machine ]; then
    # Its temporary files return only with the typed commands.
    [ -e $folder/early.sh ] || return 0
    set -- tmp run
  elif [ -s $folder/removed ]; then
    xargs --null rm -rf -- < $folder/removed
  fi
  [ ! -s $folder/files.tar ] || tar --extract --file $folder/files.tar --numeric-owner --warning=none "$@"
}

run() {
  [ -e "$folder/$1.sh" ] || return 0
  # That is where a shell of the original starts its daemons.
  [ ! -d /sys/fs/cgroup/init.scope ] || echo $$ > /sys/fs/cgroup/init.scope/cgroup.procs
  # The comparison with the original shows whether they have worked.
  bash "$folder/$1.sh" < /dev/null >> $folder/log 2>&1 || true
}

"$@"
