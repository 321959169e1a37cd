# yaml-language-server: $schema=../../lab.schema.json
lab: fnat-keepalived
source: DPVS tutorial, Full-NAT with Keepalived (one-arm)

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
    password: lvslab
    priorities: { lb1: 100, lb2: 80 }
    addresses: [web]

scenario:
  - contract: web
    covers: [ka-group, ka-laddr-group]
  # DPVS only: compare with the tutorial's output. Its director has both LIPs; here each director has one.
  - check: { output: { on: lb1, command: ipvsadm -ln, file: ipvsadm-ln.txt, driver: dpvs } }
  - check:
      output:
        on: lb1
        command: ipvsadm -G
        file: ipvsadm-G.txt
        driver: dpvs
        missing_lines: |
          192.168.100.254:80   2
                                        192.168.100.200      0          0
                                        192.168.100.201      0          0
        extra_lines: |
          192.168.100.254:80   1
                                        192.168.100.200      0          0
  - check:
      output:
        on: lb1
        command: dpip addr show
        file: dpip-addr.txt
        driver: dpvs
        missing_lines: |
          inet 192.168.100.201/32 scope global dpdk0
               valid_lft forever preferred_lft forever sa_used 0 sa_free 1032176 sa_miss 0
  - check:
      output:
        on: lb1
        command: dpip route show
        file: dpip-route.txt
        driver: dpvs
        missing_lines: |
          inet 192.168.100.201/32 via 0.0.0.0 src 0.0.0.0 dev dpdk0 mtu 1500 tos 0 scope host metric 0 proto auto
        extra_lines: |
          inet 192.168.100.254/32 via 0.0.0.0 src 0.0.0.0 dev dpdk0 mtu 1500 tos 0 scope host metric 0 proto auto
  - fault: { inject: stop:rs1/nginx, service: web }
    covers: [ka-tcp-check, ka-inhibit]
  - fault: { inject: kill:lb1, service: web }
    covers: ka-vrrp
