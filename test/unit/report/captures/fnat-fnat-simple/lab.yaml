lab: no-41-fnat-simple-whole
source: DPVS fullnat mode management, 1. IPv4 simple configuration
segments:
  net: 172.16.0.0/24
  wan: 10.0.96.0/24
  lan: 192.168.229.0/24
nodes:
  client:
    kind: client
    net: 172.16.0.1
    routes:
      default: 172.16.0.254
  gw:
    kind: switch
    net: 172.16.0.254
    wan: 10.0.96.254
  lb:
    kind: director
    wan: 10.0.96.1
    lan: 192.168.229.254
    lips:
      - 192.168.229.204
    routes:
      default: 10.0.96.254
  rs1:
    kind: realserver
    lan: 192.168.229.1
services:
  web:
    vip: 10.0.96.204
    port: 80
    mode: fnat
    scheduler: rr
    reals:
      rs1: 1
scenario:
  - contract: web
