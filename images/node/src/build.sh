#!/bin/sh
# Usage: build.sh FOLDER [GCC_FLAG...]
# Builds the node programs into FOLDER/bin and FOLDER/lib, treating warnings as errors. They are linked statically so
# that they run in any image. Set LINK='' to link dynamically, as sanitizers require.
set -eu
out=$1
shift
cd "$(dirname "$0")"
mkdir -p "$out/bin" "$out/lib"
compilers=
compile() {
  gcc -O2 -std=gnu17 -Wall -Wextra -Werror -Wconversion -Wshadow -Wformat=2 -Wundef -Wvla -Wstrict-prototypes -Wmissing-prototypes \
    -Wpointer-arith -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2 -fstack-protector-strong -s "$@" &
  compilers="$compilers $!"
}
program() {
  name=$1
  shift
  # shellcheck disable=SC2086 # word splitting is intended
  compile ${LINK--static} -o "$out/bin/$name" "$@"
}
tls="-lmbedtls -lmbedx509 -lmbedcrypto"
program nodectl "$@" nodectl/*.c common/buf.c common/numbers.c common/die.c -lutil
client="common/address.c common/response.c common/buf.c common/die.c common/dns.c common/numbers.c common/request-options.c common/stream.c common/tls-config.c common/websocket.c"
# Each client has a second build with libcurl. See common/http3.h.
for name in request probe; do
  # shellcheck disable=SC2086 # word splitting is intended
  program $name "$@" -DPROGRAM="\"$name\"" $name/$name.c $client common/no-http3.c $tls
  # shellcheck disable=SC2086 # word splitting is intended
  compile "$@" -o "$out/bin/$name-http3" $name/$name.c $client common/http3.c -Wl,-Bstatic $tls -Wl,-Bdynamic -lcurl
done
program summarize "$@" summarize/summarize.c common/response.c common/buf.c common/numbers.c common/die.c
program udp-server "$@" udp-server/udp-server.c common/address.c common/clients.c common/option.c common/numbers.c
program netctl "$@" netctl/*.c common/address.c common/buf.c common/numbers.c common/die.c
program floating-ip "$@" floating-ip/floating-ip.c common/die.c
program heartbeat "$@" heartbeat/heartbeat.c common/numbers.c
# shellcheck disable=SC2086 # word splitting is intended
program responder "$@" responder/*.c common/address.c common/response.c common/buf.c common/clients.c common/numbers.c common/option.c common/segment.c common/tls-config.c common/websocket.c common/die.c -lnghttp2 $tls
program tcp-reset "$@" tcp-reset/tcp-reset.c common/segment.c common/numbers.c
program dump-checkers "$@" dump-checkers/dump-checkers.c common/die.c
program monitor "$@" monitor/*.c common/address.c common/buf.c common/numbers.c common/die.c
# Only the fabric runs this one, and tcpdump has installed libpcap there.
compile "$@" -o "$out/bin/capture" capture/capture.c common/buf.c common/die.c -lpcap
# LD_PRELOAD libraries for third-party programs. User-Mode Linux is only available on x86-64.
libraries=frrcaps
if [ "$(uname -m)" = x86_64 ]; then
  libraries="$libraries umlstub umlwake umlreboot"
  program guest-engine "$@" virtual/guest-engine.c virtual/capture.c features/features.c common/buf.c common/die.c
  program guest-modprobe "$@" features/guest-modprobe.c common/buf.c common/die.c
  program guest-watch "$@" features/guest-watch.c features/features.c common/die.c
  compile "$@" -shared -fPIC -Wl,-Bsymbolic-functions -o "$out/lib/umlclock.so" virtual/umlclock.c virtual/affinity.c virtual/vdso.c common/buf.c common/die.c
fi
for library in $libraries; do
  compile "$@" -shared -fPIC -o "$out/lib/$library.so" "preload/$library.c"
done
for compiler in $compilers; do wait "$compiler"; done
