# yaml-language-server: $schema=../../lab.schema.json
lab: hybrid
source: one service with DR, TUN and NAT real servers

segments:
  lan: 10.20.0.0/24
  far: 10.22.0.0/24
  back: 10.24.0.0/24

nodes:
  client: { kind: client, lan: 10.20.0.48, routes: { default: 10.20.0.254 } }
  lb: { kind: director, lan: 10.20.0.1, back: 10.24.0.1, routes: { default: 10.20.0.254 } }
  gw: { kind: switch, lan: 10.20.0.254, far: 10.22.0.254 }
  rs1: { kind: realserver, lan: 10.20.0.2, routes: { default: 10.20.0.254 } }
  rs2: { kind: realserver, far: 10.22.0.3, routes: { default: 10.22.0.254 } }
  rs3: { kind: realserver, back: 10.24.0.4, routes: { default: 10.24.0.1 } }

services:
  web:
    vip: 10.20.0.100
    port: 80
    mode: tun
    reals: { rs1: { weight: 1, mode: dr }, rs2: 1, rs3: { weight: 1, mode: nat, port: 8080 } }

scenario:
  - contract: web
