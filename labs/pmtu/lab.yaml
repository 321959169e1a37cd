lab: pmtu
source: jumbo frames on the server segment, and a client behind a link with an MTU of 1300
segments:
  far: 10.21.0.0/24
  mid: { subnet: 10.22.0.0/24, mtu: 1300 }
  lan: { subnet: 10.20.0.0/24, mtu: 9000 }
nodes:
  client: { kind: client, far: 10.21.0.48, routes: { default: 10.21.0.1 } }
  near: { kind: host, lan: 10.20.0.48 }
  r1: { kind: switch, far: 10.21.0.1, mid: 10.22.0.1, routes: { 10.20.0.0/24: 10.22.0.2 } }
  r2: { kind: switch, mid: 10.22.0.2, lan: 10.20.0.254, routes: { 10.21.0.0/24: 10.22.0.1 } }
  lb: { kind: director, lan: 10.20.0.1, routes: { default: 10.20.0.254 } }
  rs1: { kind: realserver, lan: 10.20.0.2, routes: { default: 10.20.0.254 } }
  rs2: { kind: realserver, lan: 10.20.0.3, routes: { default: 10.20.0.254 } }
services:
  web: { vip: 10.20.0.100, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
scenario:
  - contract: web
  - run: { on: near, command: ping -M do -c 1 -W 1 -s 8972 10.20.0.2, title: the server segment carries 9000 bytes }
