lab: no-10-fnat-ipv6-whole
source: DPVS fullnat mode management, 3. IPv6 simple configuration
segments:
  net: 2408::/64
  wan: 2001::/64
  lan: 2407::/64
nodes:
  client:
    kind: client
    net: 2408::1
    routes:
      ::/0: 2408::ff
  gw:
    kind: switch
    net: 2408::ff
    wan: 2001::1
  lb:
    kind: director
    wan: 2001::2
    lan: 2407::fe
    lips:
      - 2407::201
    routes:
      ::/0: 2001::1
  rs1:
    kind: realserver
    lan: 2407::1
  rs2:
    kind: realserver
    lan: 2407::2
services:
  web:
    vip: 2001::201
    port: 80
    mode: fnat
    scheduler: rr
    reals:
      rs1: 1
      rs2: 1
scenario:
  - contract: web
