#!/bin/sh
# Usage: show-syn-ack ADDRESS PORT
# Connects until tcpdump has printed a SYN-ACK from that port.
timeout 3 tcpdump -c1 -ni eth0 --immediate-mode "src port $2 and tcp[13] = 18" 2> /dev/null &
while kill -0 $! 2> /dev/null; do curl -s -m 0.3 -o /dev/null "http://$1:$2/" || true; done
