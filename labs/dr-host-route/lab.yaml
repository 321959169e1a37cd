# yaml-language-server: $schema=../../lab.schema.json
lab: dr-host-route
source: Implement LVS scheduling, 2. LVS-DR (rs.sh and vs.sh run by hand)

segments:
  lan: 10.1.1.0/24

nodes:
  # as in the document, the client has a default route; no node has the gateway's address
  c1: { kind: client, lan: 10.1.1.242, routes: { default: 10.1.1.254 } }
  c2:
    kind: director
    lan: 10.1.1.243
    manual: true
    files: { /root/vs.sh: ./vs.sh }
    setup: ./start-vs.sh
  c3:
    kind: realserver
    lan: 10.1.1.244
    manual: true
    files: { /root/rs.sh: ./rs.sh }
    setup: ./start-rs.sh
  c4:
    kind: realserver
    lan: 10.1.1.245
    manual: true
    files: { /root/rs.sh: ./rs.sh }
    setup: ./start-rs.sh

services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, scheduler: rr, reals: { c3: 1, c4: 1 } }

# the client cannot reach the VIP until it has a host route
unconfigured: true

scenario:
  - check: { output: { on: c2, command: ipvsadm -Ln, file: ipvsadm-Ln.txt } }
  - run:
      on: c1
      # 28: curl hangs, as in the document; 7: the kernel has already found the gateway unreachable
      command: curl -s -m 2 http://10.0.0.100; code=$?; echo "curl ended with $code"; [ $code = 28 ] || [ $code = 7 ]
      title: curl times out, or finds no route, before the client has a host route
  - run:
      on: c1
      command: route add -host 10.0.0.100 dev eth0
      title: the client gets a host route
  - run:
      on: c1
      command: for i in 1 2 3 4; do curl -s -m 2 http://10.0.0.100 | grep -o 'I am c[34]'; done | tr '\n' ' '
      title: with the host route, the real servers alternate
      matches: '(I am c4 I am c3 ){2}|(I am c3 I am c4 ){2}'
    probe: false
  - contract: web
  - run:
      on: c2
      command: sh /root/vs.sh stop
      title: the script removes the service
    probe: false
  - check: { output: { on: c2, command: ipvsadm -Ln, file: ipvsadm-Ln-stopped.txt } }
  - run:
      on: c2
      command: sh /root/vs.sh start
      title: the script restores the service
    probe: false
