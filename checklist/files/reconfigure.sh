#!/bin/sh
# Usage: reconfigure SED_SCRIPT
# Edits keepalived.conf and reloads it. Fails if the script changes nothing.
set -eu
conf=/etc/keepalived/keepalived.conf
sed "$1" $conf > $conf.new
if cmp -s $conf $conf.new; then exit 1; fi
mv $conf.new $conf
kill -s HUP "$(cat /run/keepalived.pid)"
