# yaml-language-server: $schema=../../lab.schema.json
lab: dr-http3-broken
source: HTTP/3 behind ECMP, with directors that choose real servers independently

segments:
  net: 10.0.0.0/24
  link1: 172.16.0.0/30
  link2: 172.16.0.4/30
  lan: 192.168.100.0/24

nodes:
  client: { kind: client, net: 10.0.0.48, routes: { default: 10.0.0.1 } }
  switch: { kind: switch, net: 10.0.0.1, link1: 172.16.0.1, link2: 172.16.0.5, lan: 192.168.100.1 }
  lb1: { kind: director, link1: 172.16.0.2, lan: 192.168.100.11, routes: { default: 172.16.0.1 } }
  lb2: { kind: director, link2: 172.16.0.6, lan: 192.168.100.12, routes: { default: 172.16.0.5 } }
  rs1: { kind: realserver, lan: 192.168.100.2, routes: { default: 192.168.100.1 } }
  rs2: { kind: realserver, lan: 192.168.100.3, routes: { default: 192.168.100.1 } }

services:
  # Each director takes turns by itself, so a connection that moves can reach the other real server.
  quic: { vip: 192.0.2.100, port: 443, protocol: udp, mode: dr, scheduler: rr, reals: { rs1: 1, rs2: 1 } }

ospf:
  wan:
    on: [link1, link2]
    area: 0.0.0.0
    hello: 1s
    dead: 3s
    throttle: 50ms
    addresses: [quic]

scenario:
  - contract: quic
  - fault: { inject: kill:lb1, flow: survives }
