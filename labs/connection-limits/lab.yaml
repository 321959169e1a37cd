# yaml-language-server: $schema=../../lab.schema.json
lab: connection-limits
source: ipvsadm(8), --u-threshold and --l-threshold, and ip_vs_sh.c

segments:
  lan: 192.168.100.0/24

nodes:
  client: { kind: client,     lan: 192.168.100.48 }
  lb:     { kind: director,   lan: 192.168.100.1 }
  rs1:    { kind: realserver, lan: 192.168.100.2 }
  rs2:    { kind: realserver, lan: 192.168.100.3 }

# closed connections count toward the limit until they expire, here after one second
timeouts: { tcp: 900s, fin: 1s, udp: 300s }

services:
  # connections over rs1's limit go to rs2
  web:
    vip: 192.168.100.100
    port: 80
    mode: dr
    reals: { rs1: { weight: 1, limit: { upper: 60, lower: 50 } }, rs2: 1 }
    health: { tcp: 1s, interval: 1s }
  # once both servers are full, new clients get no response
  full:
    vip: 192.168.100.101
    port: 80
    mode: dr
    scheduler: wlc
    reals: { rs1: { weight: 1, limit: 80 }, rs2: { weight: 1, limit: 60 } }
    health: { tcp: 1s, interval: 1s }
  # a client stays on its real server unless that server is unavailable
  sticky:
    vip: 192.168.100.102
    port: 80
    mode: dr
    scheduler: sh
    fallback: true
    reals: { rs1: 1, rs2: 1 }
    health: { tcp: 1s, interval: 1s }

scenario:
  - contract: web
  - contract: full
  - contract: sticky
