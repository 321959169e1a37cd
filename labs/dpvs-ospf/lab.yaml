# yaml-language-server: $schema=../../lab.schema.json
lab: dpvs-ospf
source: DPVS tutorial, OSPF/ECMP, with fast timers, BFD and DPVS faults
driver: dpvs

segments:
  # the clients' side of the L3 switch
  net: 10.0.0.0/24
  # "inter-connection networks" between switch and directors
  link1: 172.10.0.0/30
  link2: 172.10.0.4/30
  lan: 192.168.100.0/24

nodes:
  client: { kind: client, net: 10.0.0.48, routes: { default: 10.0.0.1 } }
  switch: { kind: switch, net: 10.0.0.1, link1: 172.10.0.1, link2: 172.10.0.5 }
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
  rs1: { kind: realserver, lan: 192.168.100.2 }
  rs2: { kind: realserver, lan: 192.168.100.3 }

services:
  web: { vip: 123.1.2.3, port: 80, mode: fnat, scheduler: rr, reals: { rs1: 1, rs2: 1 } }

ospf:
  wan:
    on: [link1, link2]
    area: 0.0.0.0
    hello: 1s
    dead: 4s
    bfd: { interval: 300ms, multiplier: 3 }
    throttle: 50ms
    addresses: [web]

scenario:
  - contract: web
  - fault: kill:lb1/dpvs
  - fault: hang:lb1/dpvs
  # OSPF does not monitor DPVS, so the route remains unless something withdraws it
  - run: { on: lb1, command: svc stop dpvs-setup; svc stop dpvs, title: DPVS exits on lb1 while nothing monitors it }
    probe: false
  - run:
      on: client
      command: seq 40 | xargs -P 40 -I @ curl -s -m 2 http://123.1.2.3/?@ | grep -c asked
      title: connections through lb1 get no answer
      matches: '^[123]?\d$'
    probe: false
  - run: { on: lb1, command: svc start dpvs-setup; svc start dpvs, title: both start again }
    probe: false
  - check: { responds: web, within: 10s, for: 1s }
