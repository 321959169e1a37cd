# yaml-language-server: $schema=../../lab.schema.json
lab: fnat-keepalived-two-arm
source: DPVS fullnat mode management, 5. keepalived configuration (two-arm, VI_1)

segments:
  wan: 10.0.96.0/24
  lan: 192.168.228.0/23

nodes:
  client: { kind: client,     wan: 10.0.96.100 }
  lb1:    { kind: director,   wan: 10.0.96.11, lan: 192.168.229.11, lips: [192.168.229.201] }
  lb2:    { kind: director,   wan: 10.0.96.12, lan: 192.168.229.12, lips: [192.168.229.202] }
  rs1:    { kind: realserver, lan: 192.168.229.1 }
  rs2:    { kind: realserver, lan: 192.168.229.2 }

services:
  vip201-80: &web
    vip: 10.0.96.201
    port: 80
    mode: fnat
    scheduler: rr
    reals: { rs1: 100, rs2: 100 }
    health: { tcp: 3s, interval: 3s, retry: 2, inhibit: true }
  vip201-443: { <<: *web, port: 443 }
  vip202-80: { <<: *web, vip: 10.0.96.202 }
  vip202-443: { <<: *web, vip: 10.0.96.202, port: 443 }

vrrp:
  VI_1:
    on: wan
    id: 201
    advert: 1s
    # not in the document: without it, a director that was cut off may come back without gratuitous ARP
    refresh: 2s
    password: dpvstest
    priorities: { lb1: 100, lb2: 80 }
    addresses: [vip201-80, vip201-443, vip202-80, vip202-443]

scenario:
  - contract: vip201-80
  - contract: vip201-443
    covers: ka-two-ports
  - contract: vip202-80
  - contract: vip202-443
  # DPVS only: compare with the documented output, using plain interfaces instead of bonds and omitting VI_2.
  - check:
      output:
        on: lb1
        command: ipvsadm -ln
        file: ipvsadm-ln.txt
        driver: dpvs
        missing_lines: |
          TCP  [2001::201]:80 rr
            -> 192.168.229.1:80              FullNat 100    0          0
            -> 192.168.229.2:80              FullNat 100    0          0
          TCP  [2001::201]:443 rr
            -> 192.168.229.1:443             FullNat 100    0          0
            -> 192.168.229.2:443             FullNat 100    0          0
          TCP  [2001::202]:80 rr
            -> 192.168.229.1:80              FullNat 100    0          0
            -> 192.168.229.2:80              FullNat 100    0          0
          TCP  [2001::202]:443 rr
            -> 192.168.229.1:443             FullNat 100    0          0
            -> 192.168.229.2:443             FullNat 100    0          0
  - check:
      output:
        on: lb1
        command: dpip addr show
        file: dpip-addr.txt
        driver: dpvs
        rename: { bond2: dpdk0, bond1: dpdk1 }
        missing_lines: |
          inet6 2001::202/128 scope global bond2
               valid_lft forever preferred_lft forever
          inet6 2001::201/128 scope global bond2
               valid_lft forever preferred_lft forever
  - fault: { inject: stop:rs1/nginx, service: vip201-80 }
  - fault:
      inject: kill:lb1
      during: &all
        - responds: vip201-443
        - responds: vip202-80
        - responds: vip202-443
      healed: *all
  - fault: stop:lb1/keepalived
    covers: ka-start-stop
  - fault: cut:lb1@wan
  - fault: pause:lb1
  - fault: partition:lb1+lb2
