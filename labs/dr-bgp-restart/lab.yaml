# yaml-language-server: $schema=../../lab.schema.json
lab: dr-bgp-restart
source: "RFC 4724: graceful restart of BGP"

segments:
  net: 10.21.0.0/24
  link1: 172.20.0.0/30
  link2: 172.20.0.4/30
  lan: 10.20.0.0/24

nodes:
  client: { kind: client, net: 10.21.0.48, routes: { default: 10.21.0.1 } }
  switch: { kind: switch, net: 10.21.0.1, link1: 172.20.0.1, link2: 172.20.0.5, lan: 10.20.0.254 }
  lb1: { kind: director, link1: 172.20.0.2, lan: 10.20.0.11, routes: { default: 172.20.0.1 } }
  lb2: { kind: director, link2: 172.20.0.6, lan: 10.20.0.12, routes: { default: 172.20.0.5 } }
  rs1: { kind: realserver, lan: 10.20.0.2, routes: { default: 10.20.0.254 } }
  rs2: { kind: realserver, lan: 10.20.0.3, routes: { default: 10.20.0.254 } }

services:
  web: { vip: 198.51.100.7, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }

bgp:
  wan: { on: [link1, link2], as: 64512, peer: 64513, hold: 3s, graceful_restart: 10s, addresses: [web] }

scenario:
  - contract: web
  # Any lost request or change of next hop fails these steps.
  - run: { on: lb1, command: svc stop bgpd && svc start bgpd, title: bgpd on lb1 restarts }
  - check:
      run: { on: switch, command: ip route show 198.51.100.7, matches: via 172.20.0.2, title: lb1 stays a next hop }
      for: 11s
  # lb1 keeps forwarding until the restart time is over
  - fault: kill:lb1/bgpd
  # the price: a dead director keeps its share of the traffic for that long too
  - fault: stop:lb1
  - fault: kill:lb1
  - fault: withdraw:lb1
