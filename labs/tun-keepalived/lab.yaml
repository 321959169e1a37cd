# yaml-language-server: $schema=../../lab.schema.json
lab: tun-keepalived
source: LVS and Keepalived by example, LVS TUN

segments:
  wan: 222.33.180.0/24
  lan: 172.16.0.0/24

nodes:
  client: { kind: client,   wan: 222.33.180.100, routes: { 172.16.0.0/24: 222.33.180.1 } }
  gw:     { kind: switch,   wan: 222.33.180.1, lan: 172.16.0.1 }
  lb1:    { kind: director, wan: 222.33.180.60, lan: 172.16.0.10 }
  lb2:    { kind: director, wan: 222.33.180.61, lan: 172.16.0.11 }
  rs1: &rs
    kind: realserver
    lan: 172.16.0.12
    routes: { default: 172.16.0.1 }
    manual: true
    files: { /root/lvs_tun.sh: ./lvs_tun.sh }
    setup: ./start.sh
  rs2: { <<: *rs, lan: 172.16.0.13 }

# expire closed connections quickly so that they do not extend the persistence timeout
timeouts: { tcp: 900s, fin: 1s, udp: 300s }

services:
  web:
    vip: 222.33.180.62
    port: 80
    mode: tun
    scheduler: wrr
    persistence: 10s
    reals: { rs1: 1, rs2: 1 }

vrrp:
  VI_1:
    on: wan
    id: 17
    advert: 1s
    # not in the document: without it, a director that was cut off may come back without gratuitous ARP
    refresh: 2s
    password: "1717"
    priorities: { lb1: 100, lb2: 90 }
    addresses: [web]
scenario:
  - contract: web
  - persistence: web
  - fault: kill:lb1
  - fault: stop:lb1/keepalived
  - fault: cut:lb1@wan
  - fault: pause:lb1
  - fault: partition:lb1+lb2
