#!/bin/sh
# install.sh ROOT: writes links into ROOT that put programs and libraries of /opt/frr, a build of the user's, in the place of the
# image's, and the loader's list with them. A program finds the image's libraries by a path of its own (RUNPATH), so the user's
# replace them there; other libraries are found by the list. Nothing here runs on them: they may be a stranger's, and a build
# has the network of the engine's machine.
set -eu
root=$1
programs=$(find /opt/frr -type f ! -name 'lib*')
# shellcheck disable=SC2086 # so they are parted
sh /held/images/check-libraries.sh /opt/frr:/usr/lib/"$(uname -m)"-linux-gnu/frr $programs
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
