#!/bin/sh
# Replaces a director's keepalived with the one of another image.
#
#   upgrade.sh pack       write the installed keepalived and its libraries to stdout
#   upgrade.sh receive    save the output of `pack` from stdin
#   upgrade.sh install    replace the installed keepalived with the one received. It must not be running
#   upgrade.sh restore    go back to the keepalived that the node started with
#   upgrade.sh describe installed|running   print the digest and the version of that executable, if there is one
set -eu
received=/lab/keepalived-next.tar
original=/lab/keepalived-original.tar
cd /

# The other paths belong to images/keepalived and images/debian.
pack() {
  for path in usr/sbin/keepalived opt/keepalived usr/local/lib/lib*; do
    [ ! -e "$path" ] || echo "$path"
  done | tar -c -T -
}

unpack() {
  paths=$(tar -t -f "$1")
  rm -rf usr/sbin/keepalived opt/keepalived
  tar -x --no-same-owner --touch -f "$1"
  case $paths in *usr/local/lib/*) ldconfig ;; esac
  rm "$1"
}

case $1 in
  pack) pack ;;
  receive) cat > $received ;;
  install)
    [ -e $original ] || pack > $original
    unpack $received
    ;;
  restore)
    [ -e $original ] || exit 0
    svc stop keepalived
    unpack $original
    svc start keepalived
    ;;
  describe)
    program=/usr/sbin/keepalived
    if [ "$2" = running ]; then
      status=$(svc status keepalived)
      case $status in
        *' running '*) program=/proc/${status##* }/exe ;;
        *) exit 0 ;;
      esac
    fi
    sha256sum < "$program" | cut -d ' ' -f 1
    "$program" --version 2>&1 | sed -n '1s/^Keepalived v\([^ ]*\).*/\1/p'
    ;;
esac
