# yaml-language-server: $schema=../../lab.schema.json
lab: dpvs-features
source: the service options of DPVS's ipvsadm
driver: dpvs

segments:
  wan: 10.0.0.0/24
  lan: 192.168.100.0/24

nodes:
  client: { kind: client,     wan: 10.0.0.48 }
  lb:     { kind: director,   wan: 10.0.0.1, lan: 192.168.100.1, lips: [192.168.100.200], uoa: opp }
  rs1:    { kind: realserver, lan: 192.168.100.2 }
  rs2:    { kind: realserver, lan: 192.168.100.3 }

# Closed connections count towards a limit until they expire.
timeouts: { tcp: 90s, fin: 1s, udp: 5s }

services:
  synproxy:  { vip: 10.0.0.100, port: 80, mode: fnat, reals: &both { rs1: 1, rs2: 1 }, synproxy: true }
  proxy-v1:  { vip: 10.0.0.100, port: 81, mode: fnat, reals: *both, proxy_protocol: v1 }
  proxy-v2:  { vip: 10.0.0.100, port: 82, mode: fnat, reals: *both, proxy_protocol: v2 }
  denying:   { vip: 10.0.0.100, port: 83, mode: fnat, reals: *both, deny: [10.0.0.49, 10.0.0.128/26] }
  allowing:  { vip: 10.0.0.100, port: 84, mode: fnat, reals: *both, allow: [10.0.0.32/27, 10.0.0.70], deny: [10.0.0.50] }
  idle:      { vip: 10.0.0.100, port: 85, mode: fnat, reals: *both, established_timeout: 2s }
  quiescent: { vip: 10.0.0.100, port: 86, mode: fnat, reals: *both, expire_quiescent: true }
  passive:   { vip: 10.0.0.100, port: 87, mode: fnat, reals: *both, passive_health: true }
  limited:   { vip: 10.0.0.100, port: 88, mode: fnat, reals: { rs1: { weight: 1, limit: 60 }, rs2: 1 } }
  opp:       { vip: 10.0.0.100, port: 53, mode: fnat, reals: *both, protocol: udp, app: toa }
  proxy-udp: { vip: 10.0.0.100, port: 54, mode: fnat, reals: *both, protocol: udp, proxy_protocol: v2 }

scenario:
  - contract: synproxy
    covers: synproxy
  - contract: proxy-v1
  - contract: proxy-v2
  - contract: denying
    covers: denied
  - contract: allowing
  - contract: idle
    covers: establish-timeout
  - contract: quiescent
  - contract: passive
  - contract: limited
  - contract: opp
  - contract: proxy-udp
