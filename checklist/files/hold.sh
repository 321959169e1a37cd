#!/bin/bash
# Usage: hold ADDRESS PORT SECONDS
# Sends two requests on one connection, this far apart, and prints the number of responses.
request() { printf 'GET / HTTP/1.1\r\nHost: lab\r\nConnection: %s\r\n\r\n' "$1"; }
exec 3<> "/dev/tcp/$1/$2"
{ request keep-alive && sleep "$3" && request close; } >&3 2> /dev/null &
echo "responses=$(timeout $(($3 + 2)) cat <&3 2> /dev/null | grep -c '^I am')"
