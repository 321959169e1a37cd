#!/usr/bin/env bash
# Version: ipaddr.js 2.5.0.
# Behaviour: the IPv6 address ::192.0.2.1 (RFC 4291, section 2.2, form 3) is parsed as the IPv4-mapped address
#   ::ffff:192.0.2.1. Other spellings of the same address are parsed unchanged.
# Guessed: all spellings of an address give the same 128 bits.
# Seen: ::ffff:c000:201 for ::192.0.2.1, and ::c000:201 for the two other spellings.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
npm install --silent --ignore-scripts --prefix . ipaddr.js@2.5.0

node << 'JS' | tee actual
const { parse } = require('ipaddr.js');
for (const text of ['::192.0.2.1', '0:0:0:0:0:0:192.0.2.1', '::c000:201']) console.log(text, parse(text).toString());
JS
diff -u - actual << 'EXPECTED'
::192.0.2.1 ::ffff:c000:201
0:0:0:0:0:0:192.0.2.1 ::c000:201
::c000:201 ::c000:201
EXPECTED
