# yaml-language-server: $schema=../../lab.schema.json
lab: nat64-keepalived
source: DPVS fullnat mode management, 5. keepalived configuration (VI_1 and VI_2)
driver: dpvs

segments:
  lan: 192.168.228.0/23
  wan: [10.0.96.0/24, "2001::/64"]

nodes:
  client: { kind: client,     wan: [10.0.96.100, "2001::100"] }
  lb1:    { kind: director,   lan: 192.168.229.11, wan: [10.0.96.11, "2001::11"], lips: [192.168.229.201] }
  lb2:    { kind: director,   lan: 192.168.229.12, wan: [10.0.96.12, "2001::12"], lips: [192.168.229.202] }
  rs1:    { kind: realserver, lan: 192.168.229.1 }
  rs2:    { kind: realserver, lan: 192.168.229.2 }

services:
  v4-80: &web
    vip: 10.0.96.201
    port: 80
    mode: fnat
    scheduler: rr
    reals: { rs1: 100, rs2: 100 }
    health: { tcp: 3s, interval: 3s, retry: 2, inhibit: true }
  v4-443: { <<: *web, vip: 10.0.96.202, port: 443 }
  v6-80: { <<: *web, vip: "2001::201" }
  v6-443: { <<: *web, vip: "2001::202", port: 443 }
  # each VIP on its other port, too, as in the document
  vip201-443: { <<: *web, port: 443 }
  vip202-80: { <<: *web, vip: 10.0.96.202 }
  vip6-201-443: { <<: *web, vip: "2001::201", port: 443 }
  vip6-202-80: { <<: *web, vip: "2001::202" }

vrrp:
  VI_1:
    on: wan
    id: 201
    advert: 1s
    refresh: 2s
    password: dpvstest
    priorities: { lb1: 100, lb2: 80 }
    addresses: [v4-80, v4-443, vip201-443, vip202-80]
  VI_2:
    on: wan
    id: 202
    advert: 1s
    refresh: 2s
    priorities: { lb1: 100, lb2: 80 }
    addresses: [v6-80, v6-443, vip6-201-443, vip6-202-80]

scenario:
  - contract: v4-80
  - contract: v4-443
  - contract: v6-80
  - contract: v6-443
  - contract: vip201-443
  - contract: vip202-80
  - contract: vip6-201-443
  - contract: vip6-202-80
  # Compare with the documented output, using plain interfaces instead of bonds.
  - check: { output: { on: lb1, command: ipvsadm -ln, file: ipvsadm-ln.txt } }
  - check:
      output:
        on: lb1
        command: dpip addr show
        file: dpip-addr.txt
        rename: { bond2: dpdk1, bond1: dpdk0 }
  - fault: { inject: stop:rs1/nginx, service: v6-80 }
  - fault:
      inject: kill:lb1
      during: &all
        - responds: v4-80
        - responds: v6-80
      healed: *all
