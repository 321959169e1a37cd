#!/usr/bin/env bash
# Version: ldirectord 4.16.0 (Debian's 1:4.16.0-3+deb13u2), LWP::Protocol::https 6.14, Linux 7.2.7.
# Behaviour: an HTTPS check fails if the director does not trust the issuer of the server's certificate. ldirectord turns
#   `verify_hostname` off, and ldirectord(8) mentions neither a verification nor a setting for it.
# Guessed: a server with a self-signed certificate is up.
# Seen: it is down, unless its certificate is in SSL_CERT_FILE.
. "$(dirname "$0")/lib/ldirectord.bash"

seen=$(director << 'GUEST'
for port in 81 82; do
  openssl req -x509 -newkey ed25519 -nodes -subj "/CN=$port" -keyout "$port.key" -out "$port.pem" 2> /dev/null
  openssl s_server -www -accept "0.0.0.0:$port" -key "$port.key" -cert "$port.pem" > "$port.log" 2>&1 &
  until grep -qs ACCEPT "$port.log"; do sleep 0.2; done
done
export SSL_CERT_FILE=$PWD/81.pem
{ virtual 81 81 service=https && virtual 82 82 service=https; } | check_once
GUEST
)
expect "$seen" << 'SEEN'
port 81: up
port 82: down
SEEN
