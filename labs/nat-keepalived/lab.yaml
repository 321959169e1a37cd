# yaml-language-server: $schema=../../lab.schema.json
lab: nat-keepalived
source: LVS and Keepalived by example, LVS NAT

segments:
  wan: 222.33.180.0/24
  lan: 172.16.0.0/24

nodes:
  client: { kind: client,     wan: 222.33.180.100 }
  lb1:    { kind: director,   wan: 222.33.180.60, lan: 172.16.0.10 }
  lb2:    { kind: director,   wan: 222.33.180.61, lan: 172.16.0.11 }
  rs1:    { kind: realserver, lan: 172.16.0.12, routes: { default: 172.16.0.252 } }
  rs2:    { kind: realserver, lan: 172.16.0.13, routes: { default: 172.16.0.252 } }

services:
  web:
    vip: 222.33.180.62
    port: 80
    mode: nat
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
  # the real servers' gateway moves by VRRP too
  VI_2:
    on: lan
    id: 172
    advert: 1s
    refresh: 2s
    password: "1717"
    priorities: { lb1: 100, lb2: 90 }
    addresses: [172.16.0.252]

scenario:
  - contract: web
  # Two masters serve clients only if each announces the VIP and the gateway at the same moment. keepalived keeps the
  # refresh timers of every earlier failover, in which the two can have moved a second apart, so this fault comes first.
  - fault: partition:lb1+lb2
  - fault:
      inject: kill:lb1
      flow: breaks
      during:
        - run: { on: lb2, command: ip -4 addr show eth1, title: the gateway is on lb2, matches: 172.16.0.252 }
          driver: ipvs
        - run: { on: lb2, command: dpip addr show dev dpdk1, title: the gateway is on lb2, matches: 172.16.0.252 }
          driver: dpvs
  - fault: stop:lb1/keepalived
  - fault: pause:lb1
  # the two instances are independent: the VIP moves, the gateway does not
  - fault:
      inject: cut:lb1@wan
      outage: until-healed
      during:
        - { master: lb1, instance: VI_2 }
