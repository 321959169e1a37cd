#!/bin/bash
# Usage: unpack-source.sh FOLDER
# Unpacks the parts of Debian's Linux source that the modules need. It takes the release that the image's User-Mode Linux
# was built from if the mirror has it, and otherwise the newest of the same series.
set -euo pipefail
folder=$1
release=$(cat /lab/uml-release)
package=linux-source-$(cut -d . -f 1,2 <<< "$release")
mirror=$(grep -rhoE '[a-z]+://[^ ]+' /etc/apt/sources.list /etc/apt/sources.list.d 2> /dev/null | grep -v security | sed -n 1p) || true

for suite in forky sid; do
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" > "/etc/apt/sources.list.d/$suite.list"
  apt-get -o Acquire::Languages=none update -q
  versions=$(apt-cache madison "$package" | cut -d '|' -f 2 | tr -d ' ' | sort -Vr)
  [ -z "$versions" ] || break
done
if [ -z "$versions" ]; then
  echo "the Debian mirror has no $package, the source of User-Mode Linux $release" >&2
  exit 1
fi
version=$(grep -m 1 "^$release-" <<< "$versions" || sed -n 1p <<< "$versions")

mkdir "$folder"
cd "$folder"
echo "downloading $package $version"
apt-get download -qq "$package=$version"
echo "unpacking $package $version"
dpkg-deb --fsys-tarfile ./*.deb | tar -xO --wildcards './usr/src/linux-source-*.tar.xz' |
  tar -xJ --strip-components=1 --wildcards '*/Kconfig*' --no-wildcards-match-slash \
    '*/'{Makefile,Kbuild,scripts,include,kernel,net,arch/um,arch/x86,tools/include,security/selinux}
echo "$version" > debian-version
