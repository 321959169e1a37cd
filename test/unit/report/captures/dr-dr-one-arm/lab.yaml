lab: no-39-dr-one-arm-whole
source: DPVS tutorial, DR mode (one-arm)
segments:
  lan: 192.168.100.0/24
nodes:
  client:
    kind: client
    lan: 192.168.100.46
  lb:
    kind: director
    lan: 192.168.100.1
  rs1:
    kind: realserver
    lan: 192.168.100.2
  rs2:
    kind: realserver
    lan: 192.168.100.3
services:
  web:
    vip: 192.168.100.254
    port: 80
    mode: dr
    scheduler: rr
    reals:
      rs1: 1
      rs2: 1
scenario:
  - contract: web
