#!/bin/sh
# Puts the keepalived of /opt/keepalived, a build of the user's, in the place of the image's. Of the libraries beside it those
# are used that the image lacks. Fails with the reason if it cannot start here.
set -eu
cd /opt/keepalived
chmod 755 keepalived
ln -sf /opt/keepalived/keepalived /usr/sbin/keepalived
for library in lib*; do
  if [ -e "$library" ] && ! ldconfig -p | grep -qF "	$library "; then ln -s "/opt/keepalived/$library" /usr/local/lib/; fi
done
ldconfig

processor() { od -An -tx1 -j18 -N2 "$1"; }
if [ "$(processor keepalived)" != "$(processor "$(readlink -f /bin/sh)")" ]; then
  echo "your keepalived is a program for another processor; this engine's is $(uname -m)"
  exit 1
fi
sh /held/images/check-libraries.sh '' /opt/keepalived/keepalived
