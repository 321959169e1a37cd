# yaml-language-server: $schema=../lab.schema.json
lab: checklist-modes
source: DPVS release checklist, forwarding modes
driver: dpvs

segments:
  wan: [10.0.0.0/24, "fd00:1::/64"]
  lan: [192.168.100.0/24, "fd00:2::/64"]

nodes:
  client: { kind: client, wan: [10.0.0.48, "fd00:1::48"] }
  www: { kind: host, wan: 10.0.0.80, serve: [80/tcp, 80/udp] }
  lb:
    kind: director
    wan: [10.0.0.1, "fd00:1::1"]
    lan: [192.168.100.1, "fd00:2::1"]
    lips: [192.168.100.200, "fd00:2::200"]
    uoa: opp
  gw: { kind: switch, wan: [10.0.0.254, "fd00:1::254"], lan: [192.168.100.254, "fd00:2::254"] }
  rs1: { kind: realserver, lan: [192.168.100.21, "fd00:2::21"], routes: &direct { default: 192.168.100.254, "::/0": "fd00:2::254" } }
  rs2: { kind: realserver, lan: [192.168.100.22, "fd00:2::22"], routes: *direct }
  rs3: { kind: realserver, lan: [192.168.100.23, "fd00:2::23"], routes: { default: 192.168.100.1, "::/0": "fd00:2::1" } }

services:
  fnat4: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs1: 1, rs2: 1 } }
  dr4: { vip: 10.0.0.101, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  tun4: { vip: 10.0.0.102, port: 80, mode: tun, reals: { rs1: 1, rs2: 1 } }
  dr6: { vip: "fd00:1::101", port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  tun6: { vip: "fd00:1::102", port: 80, mode: tun, reals: { rs1: 1, rs2: 1 } }
  nat6: { vip: "fd00:1::103", port: 80, mode: nat, reals: { rs3: 1 } }
  udp44: { vip: 10.0.0.100, port: 53, mode: fnat, reals: { rs1: 1, rs2: 1 }, protocol: udp, app: toa }
  udp64: { vip: "fd00:1::100", port: 53, mode: fnat, reals: { rs1: { weight: 1, address: 192.168.100.21 }, rs2: { weight: 1, address: 192.168.100.22 } }, protocol: udp, app: toa }
  udp66: { vip: "fd00:1::100", port: 54, mode: fnat, reals: { rs1: 1, rs2: 1 }, protocol: udp, app: toa }
  sticky: { vip: 10.0.0.100, port: 81, mode: fnat, reals: { rs1: 1, rs2: 1 }, persistence: 5s }

snat:
  out: { from: 192.168.100.0/24, to: 10.0.0.1, out: wan, inside: rs3 }

timeouts: { tcp: 90s, fin: 1s, udp: 5s }

scenario:
  - contract: fnat4
    covers: four-modes
  - contract: dr4
    covers: four-modes
  - contract: tun4
    covers: four-modes
  - contract: out
    covers: four-modes
  - contract: dr6
    covers: dr-6to6
  - contract: tun6
    covers: tun-6to6
  - contract: nat6
    covers: nat-6to6
  - contract: udp44
    covers: uoa-4to4
  - contract: udp64
    covers: [fnat-udp-6to4, uoa-6to4]
  - contract: udp66
    covers: [fnat-udp-6to6, uoa-6to6]
  - contract: sticky
    covers: persistence
  - persistence: sticky
    covers: persistence
