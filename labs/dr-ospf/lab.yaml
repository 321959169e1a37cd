# yaml-language-server: $schema=../../lab.schema.json
lab: dr-ospf
source: DPVS tutorial, OSPF/ECMP, with direct routing and Maglev hashing

segments:
  net: 10.0.0.0/24
  link1: 172.10.0.0/30
  link2: 172.10.0.4/30
  link3: 172.10.0.8/30
  link4: 172.10.0.12/30
  lan: 192.168.100.0/24

nodes:
  one: { kind: client, net: 10.0.0.48, routes: { default: 10.0.0.1 } }
  two: { kind: client, net: 10.0.0.49, routes: { default: 10.0.0.1 } }
  switch:
    kind: switch
    net: 10.0.0.1
    link1: 172.10.0.1
    link2: 172.10.0.5
    link3: 172.10.0.9
    link4: 172.10.0.13
    lan: 192.168.100.1
  # sloppy_tcp: a director also schedules packets of connections that it did not see start
  lb1:
    kind: director
    link1: 172.10.0.2
    lan: 192.168.100.11
    routes: { default: 172.10.0.1 }
    sysctls: { net.ipv4.vs.sloppy_tcp: 1 }
  lb2:
    kind: director
    link2: 172.10.0.6
    lan: 192.168.100.12
    routes: { default: 172.10.0.5 }
    sysctls: { net.ipv4.vs.sloppy_tcp: 1 }
  lb3:
    kind: director
    link3: 172.10.0.10
    lan: 192.168.100.13
    routes: { default: 172.10.0.9 }
    sysctls: { net.ipv4.vs.sloppy_tcp: 1 }
  lb4:
    kind: director
    link4: 172.10.0.14
    lan: 192.168.100.14
    routes: { default: 172.10.0.13 }
    sysctls: { net.ipv4.vs.sloppy_tcp: 1 }
  rs1: { kind: realserver, lan: 192.168.100.2, routes: { default: 192.168.100.1 } }
  rs2: { kind: realserver, lan: 192.168.100.3, routes: { default: 192.168.100.1 } }
  rs3: { kind: realserver, lan: 192.168.100.4, routes: { default: 192.168.100.1 } }

services:
  # each director chooses real servers independently
  rr: { vip: 123.1.2.3, port: 80, mode: dr, scheduler: rr, reals: { rs1: 1, rs2: 1, rs3: 1 } }
  # every director chooses the same real server for the same connection
  mh: { vip: 123.1.2.4, port: 80, mode: dr, scheduler: mh, hash: port, reals: { rs1: 1, rs2: 1, rs3: 1 } }

ospf:
  wan:
    on: [link1, link2, link3, link4]
    area: 0.0.0.0
    hello: 1s
    dead: 4s
    bfd: { interval: 300ms, multiplier: 3 }
    throttle: 50ms
    addresses: [rr, mh]

scenario:
  - contract: rr
  - contract: mh
  - fault: { inject: kill:lb1, service: rr, clients: [one, two], flows: 64, flow: breaks }
  - fault: { inject: kill:lb1, service: mh, clients: [one, two], flows: 64, flow: survives }
  - fault: { inject: withdraw:lb1, service: rr, clients: [one, two], flows: 64, flow: breaks }
  - fault: { inject: withdraw:lb1, service: mh, clients: [one, two], flows: 64, flow: survives }
