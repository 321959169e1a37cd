# yaml-language-server: $schema=../../lab.schema.json
lab: nat-ports
source: keepalived.conf(5), real_server

segments: { wan: 10.20.0.0/24, lan: 10.21.0.0/24 }

nodes:
  client: { kind: client,     wan: 10.20.0.48 }
  lb:     { kind: director,   wan: 10.20.0.1, lan: 10.21.0.1, lips: [10.21.0.200] }
  rs1:    { kind: realserver, lan: 10.21.0.2, routes: { default: 10.21.0.1 } }
  rs2:    { kind: realserver, lan: 10.21.0.3, routes: { default: 10.21.0.1 } }

services:
  # rs1 hosts two real servers
  web:
    vip: 10.20.0.100
    port: 80
    mode: nat
    reals: { rs1:8001: 1, rs1:8002: 1, rs2:8001: 1 }
    health: { tcp: 1s, interval: 1s }
  full: { vip: 10.20.0.101, port: 80, mode: fnat, scheduler: wrr, reals: { rs1:8003: 2, rs1:8004: 1 } }

scenario:
  - contract: web
  - contract: full
  # a node failure takes down both of its real servers in web, and all those of full
  - fault:
      inject: kill:rs1
      during: [{ weight: none, real: rs1:8002 }, { responds: web, by: rs2 }]
      healed: [{ weight: 1, real: rs1:8002 }, { responds: web, by: [rs1, rs2] }]
