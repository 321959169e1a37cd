#!/bin/sh
# Usage: install.sh ROOT
# Creates symlinks and a loader cache in ROOT so that the custom build in /opt/frr overrides the image's FRR. Libraries
# that the image also has are replaced in place, because programs find them through RUNPATH; the others are found
# through the cache. The build is never executed here: it may be untrusted, and image builds have access to the host
# network.
set -eu
root=$1
programs=$(find /opt/frr -type f ! -name 'lib*')
# shellcheck disable=SC2086 # word splitting is intended
sh /project/images/check-libraries.sh /opt/frr:/usr/lib/"$(uname -m)"-linux-gnu/frr $programs
link() {
  mkdir -p "$root${1%/*}"
  ln -s "/opt/frr/${1##*/}" "$root$1"
}
for file in /opt/frr/*; do
  name=${file##*/}
  case $name in
    lib*)
      for other in /usr/lib/*/frr/"$name" /usr/lib/*/"$name"; do
        if [ -e "$other" ]; then link "$other"; fi
      done
      ;;
    vtysh) link /usr/bin/vtysh ;;
    *) link "/usr/lib/frr/$name" ;;
  esac
done
mkdir -p "$root/etc/ld.so.conf.d"
echo /opt/frr > "$root/etc/ld.so.conf.d/00-frr.conf"
cat "$root/etc/ld.so.conf.d/00-frr.conf" /etc/ld.so.conf > /etc/ld.so.conf.frr
ldconfig -X -f /etc/ld.so.conf.frr -C "$root/etc/ld.so.cache"
