lab: no-36-nat-one-arm-whole
source: DPVS tutorial, NAT mode (one-arm)
segments:
  lan:
    - 192.168.0.0/24
    - 10.140.16.0/20
nodes:
  client:
    kind: client
    lan: 192.168.0.100
  lb:
    kind: director
    lan:
      - 192.168.0.66
      - 10.140.31.48
  rs1:
    kind: realserver
    lan: 10.140.18.33
    routes:
      192.168.0.0/24: 10.140.31.48
  rs2:
    kind: realserver
    lan: 10.140.18.34
    routes:
      192.168.0.0/24: 10.140.31.48
services:
  web:
    vip: 192.168.0.89
    port: 80
    mode: nat
    scheduler: rr
    reals:
      rs1: 1
      rs2: 1
scenario:
  - contract: web
