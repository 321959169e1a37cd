# yaml-language-server: $schema=../../lab.schema.json
lab: fnat-ospf-bfd
source: DPVS tutorial, OSPF/ECMP; fast timers, BFD, three directors

segments:
  # the clients' side of the L3 switch
  net: 10.0.0.0/24
  # "inter-connection networks" between switch and directors
  link1: 172.10.0.0/30
  link2: 172.10.0.4/30
  link3: 172.10.0.8/30
  lan: 192.168.100.0/24

nodes:
  client: { kind: client, net: 10.0.0.48, routes: { default: 10.0.0.1 } }
  switch: { kind: switch, net: 10.0.0.1, link1: 172.10.0.1, link2: 172.10.0.5, link3: 172.10.0.9 }
  lb1:
    kind: director
    link1: 172.10.0.2
    lan: 192.168.100.11
    lips: [192.168.100.200]
    routes: { default: 172.10.0.1 }
  lb2:
    kind: director
    link2: 172.10.0.6
    lan: 192.168.100.12
    lips: [192.168.100.201]
    routes: { default: 172.10.0.5 }
  lb3:
    kind: director
    link3: 172.10.0.10
    lan: 192.168.100.13
    lips: [192.168.100.202]
    routes: { default: 172.10.0.9 }
  rs1: { kind: realserver, lan: 192.168.100.2 }
  rs2: { kind: realserver, lan: 192.168.100.3 }

services:
  web: { vip: 123.1.2.3, port: 80, mode: fnat, scheduler: rr, reals: { rs1: 1, rs2: 1 } }

ospf:
  wan:
    on: [link1, link2, link3]
    area: 0.0.0.0
    hello: 1s
    dead: 4s
    bfd: { interval: 300ms, multiplier: 3 }
    throttle: 50ms
    addresses: [web]

scenario:
  - contract: web
  - fault: kill:lb1
  - fault: pause:lb1
  - fault: cut:lb1@link1
  - fault: kill:lb1/ospfd
  - fault: stop:lb1/ospfd
  - fault: withdraw:lb1
  - fault: drain:lb1
