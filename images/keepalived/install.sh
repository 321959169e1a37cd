#!/bin/sh
# Replaces the image's keepalived with the custom build in /opt/keepalived. Bundled libraries are used only if the
# image does not have them. Fails with an explanation if the build cannot run here.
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
  echo "your keepalived was built for a different architecture; the engine runs on $(uname -m)"
  exit 1
fi
sh /project/images/check-libraries.sh '' /opt/keepalived/keepalived
