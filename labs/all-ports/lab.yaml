# yaml-language-server: $schema=../../lab.schema.json
lab: all-ports
source: a wildcard service (port 0) beside a specific port, and one-packet scheduling

segments:
  lan: 10.20.0.0/24

nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb: { kind: director, lan: 10.20.0.1 }
  # ports used to test `all`, except 443, which belongs to `own`
  rs1: { kind: realserver, lan: 10.20.0.2, serve: [80/tcp, 8080/tcp] }
  rs2: { kind: realserver, lan: 10.20.0.3, serve: [80/tcp, 8080/tcp] }

services:
  all: { vip: 10.20.0.100, port: 0, mode: dr, persistence: 60s, reals: { rs1: 1, rs2: 1 } }
  own: { vip: 10.20.0.100, port: 443, mode: dr, reals: { rs1: 1, rs2: 1 } }
  log: { vip: 10.20.0.101, port: 514, protocol: udp, ops: true, mode: dr, reals: { rs1: 1, rs2: 1 } }

scenario:
  - contract: all
  - contract: own
  - contract: log
