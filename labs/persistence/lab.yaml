# yaml-language-server: $schema=../../lab.schema.json
lab: persistence
source: LVS and Keepalived by example (persistence_timeout) and ipvsadm(8), with shorter timeouts

segments:
  lan: 192.168.100.0/24

# connections expire soon, so that templates do too
timeouts: { tcp: 10s, fin: 1s, udp: 1s }

nodes:
  client: { kind: client,     lan: [192.168.100.46, 192.168.100.47] }
  lb:     { kind: director,   lan: 192.168.100.1 }
  rs1:    { kind: realserver, lan: 192.168.100.2 }
  rs2:    { kind: realserver, lan: 192.168.100.3 }

services:
  alone:
    vip: 192.168.100.254
    port: 80
    mode: dr
    persistence: 3s
    reals: { rs1: 1, rs2: 1 }
  grouped:
    vip: 192.168.100.254
    port: 81
    mode: dr
    persistence: { time: 3s, mask: 24 }
    reals: { rs1: 1, rs2: 1 }

scenario:
  - contract: alone
  - persistence: alone
  - contract: grouped
  - persistence: grouped
