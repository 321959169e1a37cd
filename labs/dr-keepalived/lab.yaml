# yaml-language-server: $schema=../../lab.schema.json
lab: dr-keepalived
source: Implement LVS scheduling, 3. LVS-DR with keepalived

segments:
  lan: 10.1.1.0/24

nodes:
  c1: { kind: client, lan: 10.1.1.242, routes: { 10.0.0.100: lan } }
  # two bonded interfaces
  c2:
    kind: director
    interfaces: [{ on: lan }, { on: lan }]
    devices:
      bond0: { bond: 1, over: [eth0, eth1], address: 10.1.1.243 }
  c3: { kind: realserver, lan: 10.1.1.244 }
  c4: { kind: realserver, lan: 10.1.1.245 }
  c5: { kind: director,   lan: 10.1.1.246 }

services:
  web:
    vip: 10.0.0.100
    port: 80
    mode: dr
    scheduler: rr
    reals: { c3: 1, c4: 1 }
    health: { http: /, timeout: 3s, interval: 1s, retry: 3, retry_delay: 3s }

vrrp:
  VI_1:
    on: lan
    id: 5
    advert: 1s
    # not in the document: without it, a director that was cut off may come back without gratuitous ARP
    refresh: 2s
    password: "123456"
    group: 224.0.100.100
    priorities: { c2: 100, c5: 80 }
    addresses: [web, 10.0.0.100/24]

scenario:
  - contract: web
  # 3.3.2 of the document: keepalived stopped on the master
  - fault: stop:c2/keepalived
  # 3.3.3: httpd stopped on c3; connections are refused until the check removes c3, which is restored on recovery
  - fault:
      inject: stop:c3/nginx
      during:
        - { weight: none, real: c3 }
        - { responds: web, by: c4, for: 2s }
      healed:
        - { weight: 1, real: c3 }
        - { responds: web, by: [c3, c4] }
  - fault: kill:c2
  - fault: cut:c2
  - fault: pause:c2
  - fault: partition:c2+c5
