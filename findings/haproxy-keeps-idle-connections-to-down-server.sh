#!/usr/bin/env bash
# Version: HAProxy 3.0.11 (Debian's 3.0.11-1+deb13u4).
# Behaviour: idle connections to a server stay in the pool while its health check has it DOWN. If the server has lost its power
#   meanwhile, it resets the first request after it is UP again, and HAProxy closes the client's connection without a response.
# Guessed: marking a server DOWN closes its idle connections.
# Seen: a keep-alive client that sent nothing during the outage loses its next request.
. "$(dirname "$0")/lib/namespace.bash"
guest_install root trixie haproxy=3.0.11-1+deb13u4 python3-minimal socat

seen=$(namespace_run root << 'SCRIPT'
cat > server.py << 'PYTHON'
import socket
TCP_REPAIR = 19
listener = socket.create_server(('127.0.0.1', 81))
while True:
    connection, _ = listener.accept()
    try:
        if connection.recv(1000):
            break
    except ConnectionResetError:
        pass  # a health check
connection.sendall(b'HTTP/1.1 204 No Content\r\n\r\n')
open('power').read()
# In repair mode, a socket vanishes without a FIN or a reset, as in a power cut.
connection.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
PYTHON
mkfifo power
python3 server.py &
await listening 81
start_haproxy << CONF
listen app
  mode http
  bind :80
  timeout client 30s
  server a 127.0.0.1:81 check inter 100
CONF
has_status() { haproxy_api 'show stat -1 4 -1' | grep -q ",$1,"; }
request() {
  printf 'GET / HTTP/1.1\r\nHost: app\r\n\r\n' >&3
  if read -r _ status _ <&3 && read -r <&3; then echo "$1: $status"; else echo "$1: closed"; fi
}

exec 3<> /dev/tcp/127.0.0.1/80
request before
: > power
await has_status DOWN
python3 server.py &
await has_status UP
request 'same connection'
exec 3<> /dev/tcp/127.0.0.1/80
request 'new connection'
SCRIPT
)
expect "$seen" << 'SEEN'
before: 204
same connection: closed
new connection: 204
SEEN
