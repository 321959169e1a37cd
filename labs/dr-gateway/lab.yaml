# yaml-language-server: $schema=../../lab.schema.json
lab: dr-gateway
source: direct routing with the director as the real servers' gateway

segments:
  dmz: 10.20.0.0/24
  lan: 10.30.0.0/24

nodes:
  client: { kind: client, dmz: 10.20.0.48 }
  lb:
    kind: director
    dmz: 10.20.0.11
    lan: 10.30.0.1
    # replies have the director's VIP as their source and would otherwise be dropped as spoofed
    sysctls:
      net.ipv4.ip_forward: 1
      net.ipv4.conf.eth1.accept_local: 1
      net.ipv4.conf.eth1.rp_filter: 0
      net.ipv4.conf.all.rp_filter: 0
  rs1: { kind: realserver, lan: 10.30.0.2, routes: { default: 10.30.0.1 } }
  rs2: { kind: realserver, lan: 10.30.0.3, routes: { default: 10.30.0.1 } }

services:
  web: { vip: 10.20.0.100, port: 80, mode: dr, scheduler: rr, reals: { rs1: 1, rs2: 1 } }
