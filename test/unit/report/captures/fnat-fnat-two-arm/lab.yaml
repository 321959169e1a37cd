lab: no-8-fnat-two-arm-whole
source: DPVS tutorial, Full-NAT two-arm
segments:
  wan: 10.0.0.0/16
  lan: 192.168.100.0/24
nodes:
  client:
    kind: client
    wan: 10.0.0.48
  lb:
    kind: director
    wan: 10.0.0.1
    lan: 192.168.100.1
    lips:
      - 192.168.100.200
  rs1:
    kind: realserver
    lan: 192.168.100.2
  rs2:
    kind: realserver
    lan: 192.168.100.3
services:
  web:
    vip: 10.0.0.100
    port: 80
    mode: fnat
    scheduler: rr
    reals:
      rs1: 1
      rs2: 1
scenario:
  - contract: web
