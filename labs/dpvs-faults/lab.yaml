# yaml-language-server: $schema=../../lab.schema.json
lab: dpvs-faults
source: DPVS tutorial, Full-NAT with Keepalived (one-arm), with DPVS faults
driver: dpvs

segments:
  lan: 192.168.100.0/24

nodes:
  client: { kind: client,     lan: 192.168.100.146 }
  lb1:    { kind: director,   lan: 192.168.100.11, lips: [192.168.100.200] }
  lb2:    { kind: director,   lan: 192.168.100.12, lips: [192.168.100.201] }
  rs1:    { kind: realserver, lan: 192.168.100.2 }
  rs2:    { kind: realserver, lan: 192.168.100.3 }

services:
  web:
    vip: 192.168.100.254
    port: 80
    mode: fnat
    scheduler: rr
    reals: { rs1: 100, rs2: 100 }
    health: { tcp: 3s, interval: 3s, retry: 2, inhibit: true }

vrrp:
  VI_1:
    on: lan
    id: 123
    advert: 1s
    refresh: 2s
    priorities: { lb1: 100, lb2: 80 }
    addresses: [web]

scenario:
  - fault: kill:lb1/dpvs
  - contract: web
  - fault: stop:lb1/dpvs
  - fault: hang:lb1/dpvs
  - contract: web
  # lb1 keeps the VIP, so both directors answer for it
  - fault: { inject: hang:lb1/keepalived, split_brain: true }
  - fault: pause:lb1
  - fault: cut:lb1@lan
