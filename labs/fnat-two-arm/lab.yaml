# yaml-language-server: $schema=../../lab.schema.json
lab: fnat-two-arm
source: DPVS tutorial, Full-NAT two-arm

segments:
  wan: 10.0.0.0/16
  lan: 192.168.100.0/24

nodes:
  client: { kind: client,     wan: 10.0.0.48 }
  lb:     { kind: director,   wan: 10.0.0.1, lan: 192.168.100.1, lips: [192.168.100.200] }
  rs1:    { kind: realserver, lan: 192.168.100.2 }
  rs2:    { kind: realserver, lan: 192.168.100.3 }

services:
  web: { vip: 10.0.0.100, port: 80, mode: fnat, scheduler: rr, reals: { rs1: 1, rs2: 1 } }

scenario:
  - contract: web
    covers: [fnat-tcp-4to4, toa-4to4]
  # DPVS only: compare with the tutorial's output. Its WAN port is dpdk1; here it is the first interface, dpdk0.
  # The director's addresses are extra, and the routes they create include a source address.
  - check: { output: { on: lb, command: ipvsadm -ln, file: ipvsadm-ln.txt, driver: dpvs } }
  - check: { output: { on: lb, command: ipvsadm -G, file: ipvsadm-G.txt, driver: dpvs } }
  - check:
      output:
        on: lb
        command: dpip addr show
        file: dpip-addr.txt
        driver: dpvs
        rename: { dpdk1: dpdk0, dpdk0: dpdk1 }
        extra_lines: |
          inet 10.0.0.1/16 scope global dpdk0
               valid_lft forever preferred_lft forever
          inet 192.168.100.1/24 scope global dpdk1
               valid_lft forever preferred_lft forever
  - check:
      output:
        on: lb
        command: dpip route show
        file: dpip-route.txt
        driver: dpvs
        rename: { dpdk1: dpdk0, dpdk0: dpdk1 }
        missing_lines: |
          inet 192.168.100.0/24 via 0.0.0.0 src 0.0.0.0 dev dpdk0 mtu 1500 tos 0 scope link metric 0 proto auto
          inet 10.0.0.0/16 via 0.0.0.0 src 0.0.0.0 dev dpdk1 mtu 1500 tos 0 scope link metric 0 proto auto
        extra_lines: |
          inet 10.0.0.1/32 via 0.0.0.0 src 0.0.0.0 dev dpdk0 mtu 1500 tos 0 scope host metric 0 proto auto
          inet 10.0.0.0/16 via 0.0.0.0 src 10.0.0.1 dev dpdk0 mtu 1500 tos 0 scope link metric 0 proto auto
          inet 192.168.100.1/32 via 0.0.0.0 src 0.0.0.0 dev dpdk1 mtu 1500 tos 0 scope host metric 0 proto auto
          inet 192.168.100.0/24 via 0.0.0.0 src 192.168.100.1 dev dpdk1 mtu 1500 tos 0 scope link metric 0 proto auto
