#!/bin/sh
# Usage: install.sh PACKAGES VERSION RELEASE FILES ROOT
# Installs FILES, which may be patterns, and their libraries into ROOT, from the Debian release that ships VERSION of
# the first of PACKAGES. RELEASE is tried first, and may be empty. Uses whichever C library is newer, the release's or
# the image's.
set -eu
packages=$1 version=$2 likely=$3 files=$4 root=$5
package=${packages%% *}
export DEBIAN_FRONTEND=noninteractive
apt-get update -q -o Acquire::Check-Valid-Until=false
apt-get install -yq --no-install-recommends patchelf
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
Dir::Cache::PkgCache "$apt/packages.bin";
Dir::Cache::SrcPkgCache "";
Acquire::Check-Valid-Until "false";
Acquire::Languages "none";
END
export APT_CONFIG="$apt/conf"

# Ignore epoch and revision: 1:2.2.7-1+b2 matches both 2.2.7 and 2.2.
available='' candidate=''
for release in $likely trixie bookworm bullseye trixie-backports forky sid experimental; do
  # These two suites are incomplete, and add to another.
  case $release in
    experimental) suites="$release sid" ;;
    *-backports) suites="$release ${release%-*}" ;;
    *) suites=$release ;;
  esac
  for suite in $suites; do
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main"
  done > "$apt/sources.list"
  # An old release leaves the mirror one day.
  apt-get update -q || continue
  exact=$(apt-cache show "$package" | sed -n 's/^Version: //p' | sort -V | tail -n 1)
  candidate=$(echo "${exact#*:}" | sed 's/[^0-9.].*//')
  available="$available $candidate"
  case $candidate. in "$version".*) break ;; esac
  candidate=
done
if [ -z "$candidate" ]; then
  # shellcheck disable=SC2086 # word splitting is intended
  echo "no Debian release on the mirror provides $package $version; available versions: $(printf '%s\n' $available | sort -Vu | xargs)" >&2
  exit 1
fi
# shellcheck disable=SC2086 # word splitting is intended
apt-get install -yq --no-install-recommends --download-only --target-release "$release" $packages
libc=$(echo "$apt"/archives/libc6_*.deb)
if dpkg --compare-versions "$(dpkg-deb -f "$libc" Version)" le "$(dpkg-query -W -f '${Version}' libc6)"; then rm "$libc"; fi
for deb in "$apt"/archives/*.deb; do dpkg-deb -x "$deb" "$extracted"; done

prefix=$root/opt/$package
mkdir -p "$prefix/lib"
# shellcheck disable=SC2086 # the patterns are to be expanded
for file in $(cd "$extracted" && for pattern in $(echo "$files" | sed 's|^/||; s| /| |g'); do echo $pattern; done); do
  # FRR has mgmtd since 9.0.
  if [ ! -e "$extracted/$file" ]; then continue; fi
  install -m 755 "$extracted/$file" "$prefix/"
  mkdir -p "$root/${file%/*}"
  ln -s "/opt/$package/${file##*/}" "$root/$file"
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
  case $program in *.so) continue ;; esac
  loader=$(patchelf --print-interpreter "$program")
  copy_library "${loader##*/}"
  if [ -e "$prefix/lib/${loader##*/}" ]; then patchelf --set-interpreter "/opt/$package/lib/${loader##*/}" "$program"; fi
done
for file in "$prefix"/* "$prefix"/lib/*; do
  case $file in */ld-linux* | */lib) ;; *) patchelf --force-rpath --set-rpath "/opt/$package/lib" "$file" ;; esac
done
echo "$exact" > "$prefix/version"
rm -rf "$apt" "$extracted" /var/lib/apt/lists/* /var/cache/apt/*.bin
