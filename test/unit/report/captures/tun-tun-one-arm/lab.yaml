lab: no-25-tun-one-arm-whole
source: DPVS tutorial, tunnel mode (one-arm)
segments:
  lan: 10.140.16.0/20
  far: 10.40.84.0/24
nodes:
  client:
    kind: client
    lan: 10.140.16.100
    routes:
      default: 10.140.31.254
  lb:
    kind: director
    lan: 10.140.16.48
    routes:
      default: 10.140.31.254
  gw:
    kind: switch
    lan: 10.140.31.254
    far: 10.40.84.254
  rs1:
    kind: realserver
    lan: 10.140.18.33
    routes:
      default: 10.140.31.254
  rs2:
    kind: realserver
    far: 10.40.84.170
    routes:
      default: 10.40.84.254
services:
  web:
    vip: 10.140.31.48
    port: 80
    mode: tun
    scheduler: rr
    reals:
      rs1: 1
      rs2: 1
scenario:
  - contract: web
