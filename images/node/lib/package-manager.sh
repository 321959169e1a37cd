#!/bin/sh
# Installed as apt, apt-get, yum, dnf and apk. A running node cannot reach a package mirror, so this accepts what a
# tutorial installs if the node has it, and otherwise says how to add it.
# While an image is built, there is no lab yet.
[ -e /lab/services ] || exec "/usr/bin/${0##*/}" "$@"
action='' missing=''
for word; do
  case $word in -*) continue ;; esac
  if [ -z "$action" ]; then action=$word
  elif command -v "$word" > /dev/null || dpkg -s "$word" > /dev/null 2>&1; then echo "$word is already installed."
  else missing="${missing:+$missing, }$word"
  fi
done
case $action in
  update | makecache) exit 0 ;;
  install | add) [ -n "$missing" ] || exit 0 ;;
esac
echo "A lab node cannot reach a package mirror. Add \`packages: [${missing:-NAME}]\` with Debian's package names to the" \
  "node in the lab file, then run \`lab up\` again." >&2
exit 100
