# yaml-language-server: $schema=../../lab.schema.json
lab: production-timers
source: ipvsadm(8), --set and --persistent; keepalived.conf(5), preempt_delay

# The scenario takes three quarters of an hour in real time.
clock: virtual

segments: { lan: 10.30.0.0/24 }

nodes:
  client: { kind: client,     lan: 10.30.0.48 }
  lb1:    { kind: director,   lan: 10.30.0.11 }
  lb2:    { kind: director,   lan: 10.30.0.12 }
  rs1:    { kind: realserver, lan: 10.30.0.21 }
  rs2:    { kind: realserver, lan: 10.30.0.22 }

services:
  web:  { vip: 10.30.0.100, port: 80,   mode: dr, reals: { rs1: 1, rs2: 1 } }
  shop: { vip: 10.30.0.100, port: 8080, mode: dr, reals: { rs1: 1, rs2: 1 }, persistence: 360s }

vrrp:
  pair: { on: lan, id: 30, advert: 1s, preempt: 300s, priorities: { lb1: 100, lb2: 90 }, addresses: [web] }

scenario:
  - contract: web
  - contract: shop
  # IPVS forgets an established connection after 900 s without traffic
  - idle: { service: web, for: 890s, flow: survives }
  - idle: { service: web, for: 970s, flow: breaks }
  - persistence: shop
  # the restarted lb1 leaves the VIP to lb2 for five minutes
  - fault: kill:lb1
