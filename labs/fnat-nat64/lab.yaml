# yaml-language-server: $schema=../../lab.schema.json
lab: fnat-nat64
source: DPVS fullnat mode management, 4. NAT64 configuration
driver: dpvs

segments:
  lan: 192.168.228.0/23
  net: 2408::/64
  wan: 2001::/64

nodes:
  client: { kind: client, net: "2408::1", routes: { "::/0": "2408::ff" } }
  gw:     { kind: switch, net: "2408::ff", wan: "2001::1" }
  lb:
    kind: director
    lan: 192.168.229.254
    wan: "2001::2"
    lips: [192.168.229.201]
    routes: { "::/0": "2001::1" }
  rs1:    { kind: realserver, lan: 192.168.229.1 }
  rs2:    { kind: realserver, lan: 192.168.229.2 }

services:
  web: { vip: "2001::201", port: 80, mode: fnat, scheduler: rr, reals: { rs1: 1, rs2: 1 } }
  # not in the document: the same on a port where the real servers read TOA
  aware: { vip: "2001::201", port: 8080, mode: fnat, scheduler: rr, app: toa, reals: { rs1: 1, rs2: 1 } }

scenario:
  - contract: web
    covers: [fnat-tcp-6to4, toa-6to4]
  - contract: aware
  - run:
      on: client
      command: curl -s -g -6 "http://[2001::201]"
      title: a plain real server sees the LIP
      matches: 'Your ip:port : 192\.168\.229\.201:'
  - run:
      on: client
      command: curl -s -g -6 "http://[2001::201]:8080"
      title: a real server that reads TOA sees the LIP and the client
      matches: 'Your ip:port : \[2408::1\]:\d+\nremote_addr : 192\.168\.229\.201:\d+\ntoa_remote_addr : \[2408::1\]:'
  # Compare with the documented output, using plain interfaces instead of bonds. The service on port 8080 is
  # extra, as are the director's addresses, whose routes include a source address.
  - check:
      output:
        on: lb
        command: ipvsadm -ln
        file: ipvsadm-ln.txt
        extra_lines: |
          TCP  [2001::201]:8080 rr
            -> 192.168.229.1:8080           FullNat 1      0          0
            -> 192.168.229.2:8080           FullNat 1      0          0
  - check:
      output:
        on: lb
        command: dpip addr show
        file: dpip-addr.txt
        rename: { bond2: dpdk1, bond1: dpdk0 }
        extra_lines: |
          inet6 2001::2/64 scope global dpdk1
               valid_lft forever preferred_lft forever
          inet 192.168.229.254/23 scope global dpdk0
               valid_lft forever preferred_lft forever
  - check:
      output:
        on: lb
        command: dpip route show
        file: dpip-route.txt
        rename: { bond1: dpdk0 }
        missing_lines: |
          inet 192.168.229.0/23 via 0.0.0.0 src 0.0.0.0 dev bond1 mtu 1500 tos 0 scope link metric 0 proto auto
        extra_lines: |
          inet 192.168.229.254/32 via 0.0.0.0 src 0.0.0.0 dev dpdk0 mtu 1500 tos 0 scope host metric 0 proto auto
          inet 192.168.228.0/23 via 0.0.0.0 src 192.168.229.254 dev dpdk0 mtu 1500 tos 0 scope link metric 0 proto auto
  - check:
      output:
        on: lb
        command: dpip route -6 show
        file: dpip-route-6.txt
        rename: { bond2: dpdk1 }
        missing_lines: |
          inet6 2001::/64 dev bond2 mtu 1500 scope link
        extra_lines: |
          inet6 2001::2/128 dev dpdk1 mtu 1500 scope host
          inet6 2001::/64 src 2001::2 dev dpdk1 mtu 1500 scope link
