#!/bin/sh
# Usage: install.sh PACKAGE VERSION ROOT
# Installs keepalived or FRR and its libraries into ROOT from the Debian release that ships VERSION, overriding the
# image's programs. Uses whichever C library is newer, the release's or the image's.
set -eu
package=$1 version=$2 root=$3
case $package in
  keepalived) programs=usr/sbin/keepalived ;;
  frr) programs='usr/lib/frr/mgmtd usr/lib/frr/zebra usr/lib/frr/bfdd usr/lib/frr/ospfd usr/lib/frr/ospf6d usr/lib/frr/bgpd usr/bin/vtysh' ;;
esac
mirror=$(grep -rhoE '[a-z]+://[^ ]+' /etc/apt/sources.list /etc/apt/sources.list.d 2> /dev/null | grep -v security | head -n 1)

# Use a private APT state with nothing installed, so that APT downloads every dependency from that release.
apt=/tmp/apt extracted=/tmp/given
mkdir -p "$apt/lists/partial" "$apt/archives/partial" "$extracted"
touch "$apt/status"
cat > "$apt/conf" << END
Dir::Etc::SourceList "$apt/sources.list";
Dir::Etc::SourceParts "/dev/null";
Dir::State::Lists "$apt/lists";
Dir::State::Status "$apt/status";
Dir::Cache::Archives "$apt/archives";
Dir::Cache::PkgCache "";
Dir::Cache::SrcPkgCache "";
Acquire::Check-Valid-Until "false";
Acquire::Languages "none";
END
export APT_CONFIG="$apt/conf"

# Ignore epoch and revision: 1:2.2.7-1+b2 matches both 2.2.7 and 2.2.
available=
for release in trixie bookworm bullseye forky sid; do
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main" > "$apt/sources.list"
  apt-get update -q
  candidate=$(apt-cache show "$package" | sed -n 's/^Version: \([0-9]*:\)\{0,1\}\([0-9.]*\).*/\2/p' | sort -V | tail -n 1)
  available="$available $candidate"
  case $candidate. in "$version".*) break ;; esac
  candidate=
done
if [ -z "$candidate" ]; then
  # shellcheck disable=SC2086 # word splitting is intended
  echo "no Debian release on the mirror provides $package $version; available versions: $(printf '%s\n' $available | sort -Vu | xargs)" >&2
  exit 1
fi
apt-get install -yq --no-install-recommends --download-only "$package"
libc=$(echo "$apt"/archives/libc6_*.deb)
if dpkg --compare-versions "$(dpkg-deb -f "$libc" Version)" le "$(dpkg-query -W -f '${Version}' libc6)"; then rm "$libc"; fi
for deb in "$apt"/archives/*.deb; do dpkg-deb -x "$deb" "$extracted"; done

prefix=$root/opt/$package
mkdir -p "$prefix/lib"
for program in $programs; do
  # FRR has mgmtd since 9.0.
  if [ ! -e "$extracted/$program" ]; then continue; fi
  install -m 755 "$extracted/$program" "$prefix/"
  mkdir -p "$root/${program%/*}"
  ln -s "/opt/$package/${program##*/}" "$root/$program"
done

# Copies a library and its dependencies, if the release has it.
copy_library() {
  file=$(find "$extracted/lib" "$extracted/usr/lib" -name "$1" 2> /dev/null | head -n 1)
  if [ -z "$file" ] || [ -e "$prefix/lib/$1" ]; then return; fi
  install -m 755 "$(readlink -f "$file")" "$prefix/lib/$1"
  copy_dependencies "$prefix/lib/$1"
}
copy_dependencies() {
  for library in $(patchelf --print-needed "$1"); do copy_library "$library"; done
}
for program in "$prefix"/*; do
  if [ ! -f "$program" ]; then continue; fi
  copy_dependencies "$program"
  loader=$(patchelf --print-interpreter "$program")
  copy_library "${loader##*/}"
  if [ -e "$prefix/lib/${loader##*/}" ]; then patchelf --set-interpreter "/opt/$package/lib/${loader##*/}" "$program"; fi
done
for file in "$prefix"/* "$prefix"/lib/*; do
  case $file in */ld-linux* | */lib) ;; *) patchelf --force-rpath --set-rpath "/opt/$package/lib" "$file" ;; esac
done
