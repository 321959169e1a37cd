# yaml-language-server: $schema=../../lab.schema.json
lab: fnat-ipv6
source: DPVS fullnat mode management, 3. IPv6 simple configuration

segments:
  net: 2408::/64
  wan: 2001::/64
  lan: 2407::/64

nodes:
  client: { kind: client, net: "2408::1", routes: { "::/0": "2408::ff" } }
  gw:     { kind: switch, net: "2408::ff", wan: "2001::1" }
  lb:
    kind: director
    wan: "2001::2"
    lan: "2407::fe"
    lips: ["2407::201"]
    routes: { "::/0": "2001::1" }
  rs1:    { kind: realserver, lan: "2407::1" }
  rs2:    { kind: realserver, lan: "2407::2" }

services:
  web: { vip: "2001::201", port: 80, mode: fnat, scheduler: rr, reals: { rs1: 1, rs2: 1 } }

scenario:
  - contract: web
    covers: [fnat-tcp-6to6, toa-6to6]
  # DPVS only: compare with the documented output, using plain interfaces instead of bonds. The director's
  # addresses are extra, and the routes they create include a source address.
  - check: { output: { on: lb, command: ipvsadm -Ln, file: ipvsadm-Ln.txt, driver: dpvs } }
  - check:
      output:
        on: lb
        command: dpip addr show
        file: dpip-addr.txt
        driver: dpvs
        rename: { bond2: dpdk0, bond1: dpdk1 }
        extra_lines: |
          inet6 2001::2/64 scope global dpdk0
               valid_lft forever preferred_lft forever
          inet6 2407::fe/64 scope global dpdk1
               valid_lft forever preferred_lft forever
  - check:
      output:
        on: lb
        command: dpip route -6 show
        file: dpip-route-6.txt
        driver: dpvs
        rename: { bond2: dpdk0, bond1: dpdk1 }
        missing_lines: |
          inet6 2407::/64 dev bond1 mtu 1500 scope link
          inet6 2001::/64 dev bond2 mtu 1500 scope link
        extra_lines: |
          inet6 2001::2/128 dev dpdk0 mtu 1500 scope host
          inet6 2407::fe/128 dev dpdk1 mtu 1500 scope host
          inet6 2001::/64 src 2001::2 dev dpdk0 mtu 1500 scope link
          inet6 2407::/64 src 2407::fe dev dpdk1 mtu 1500 scope link
  - run:
      on: client
      command: curl -s -g -6 "http://[2001::201]"
      title: curl shows the LIP that the real server sees
      matches: 'Your ip:port : \[2407::201\]:'
