# yaml-language-server: $schema=../../lab.schema.json
lab: rolling-upgrade
source: A keepalived pair that moves from Debian 12's version to Debian 13's

segments:
  lan: 10.30.0.0/24

nodes:
  client: { kind: client,     lan: 10.30.0.48 }
  lb1:    { kind: director,   lan: 10.30.0.11, builds: { keepalived: "2.2.7" } }
  lb2:    { kind: director,   lan: 10.30.0.12, builds: { keepalived: "2.2.7" } }
  rs1:    { kind: realserver, lan: 10.30.0.2 }
  rs2:    { kind: realserver, lan: 10.30.0.3 }

services:
  web:
    vip: 10.30.0.100
    port: 80
    mode: dr
    scheduler: wrr
    reals: { rs1: 1, rs2: 1 }
    health: { tcp: 1s, interval: 1s, retry: 0 }

vrrp:
  VI_1:
    on: lan
    id: 7
    priorities: { lb1: 150, lb2: 100 }
    addresses: [web]

scenario:
  - contract: web
  # The backup first. Clients must not notice.
  - upgrade: { node: lb2, keepalived: image }
  # Stopping the old master switches over to the upgraded backup. It takes the VIP back once it is upgraded too.
  - upgrade: { node: lb1, keepalived: image, load: true }
  - contract: web
