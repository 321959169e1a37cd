# yaml-language-server: $schema=../../lab.schema.json
lab: sctp
source: Linux IPVS, ip_vs_proto_sctp.c, and RFC 9260

segments:
  lan: 10.20.0.0/24
  back: 10.21.0.0/24

nodes:
  client: { kind: client,     lan: 10.20.0.48 }
  lb:     { kind: director,   lan: 10.20.0.1, back: 10.21.0.1, lips: [10.21.0.11, 10.21.0.12] }
  rs1:    { kind: realserver, back: 10.21.0.2, routes: { default: 10.21.0.1 } }
  rs2:    { kind: realserver, back: 10.21.0.3, routes: { default: 10.21.0.1 } }
  rs3:    { kind: realserver, lan: 10.20.0.2 }

services:
  # keepalived has no SCTP checker, so a script sends the request
  diameter:
    vip: 10.20.0.100
    port: 3868
    protocol: sctp
    mode: nat
    reals: { rs1: 1, rs2: 1 }
    health: { misc: "request -p -n 1 -t 4000 {address} {port} | grep -q '\"status\":200'", timeout: 5s, interval: 1s, retry: 1, retry_delay: 1s }
  sigtran: { vip: 10.20.0.101, port: 2905, protocol: sctp, mode: fnat, reals: { rs1: 1, rs2: { port: 2906, weight: 1 } } }
  direct:  { vip: 10.20.0.102, port: 3868, protocol: sctp, mode: dr,   reals: { rs3: 1 } }
  tunnel:  { vip: 10.20.0.103, port: 3868, protocol: sctp, mode: tun,  reals: { rs3: 1 } }

scenario:
  - contract: diameter
  - contract: sigtran
  - contract: direct
  - contract: tunnel
  # connections are refused until the check removes the server, which is restored on recovery
  - fault:
      inject: stop:rs2/sctp
      # sigtran has no health check
      outage: { sigtran: partial }
      during:
        - { weight: none, real: rs2 }
        - { responds: diameter, by: rs1, for: 2s }
      healed:
        - { weight: 1, real: rs2 }
        - { responds: diameter, by: [rs1, rs2] }
