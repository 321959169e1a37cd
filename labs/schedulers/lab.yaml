# yaml-language-server: $schema=../../lab.schema.json
lab: schedulers
source: DPVS tutorial and LVS scheduling (all schedulers of kernel LVS)

segments:
  wan: 10.0.0.0/24
  lan: 192.168.100.0/24

nodes:
  client: { kind: client,     wan: 10.0.0.48 }
  lb:     { kind: director,   wan: 10.0.0.1, lan: 192.168.100.1 }
  rs1:    { kind: realserver, lan: 192.168.100.2, routes: { default: 192.168.100.1 } }
  rs2:    { kind: realserver, lan: 192.168.100.3, routes: { default: 192.168.100.1 } }
  rs3:    { kind: realserver, lan: 192.168.100.4, routes: { default: 192.168.100.1 } }

# a service for each scheduler; all use port 80 of the real servers
services:
  rr:
    vip: 10.0.0.100
    port: 8001
    mode: nat
    scheduler: rr
    reals: { rs1: { weight: 1, port: 80 }, rs2: { weight: 1, port: 80 }, rs3: { weight: 1, port: 80 } }
  wrr:
    vip: 10.0.0.100
    port: 8002
    mode: nat
    scheduler: wrr
    reals: { rs1: { weight: 3, port: 80 }, rs2: { weight: 2, port: 80 }, rs3: { weight: 1, port: 80 } }
  lc:
    vip: 10.0.0.100
    port: 8003
    mode: nat
    scheduler: lc
    reals: { rs1: { weight: 1, port: 80 }, rs2: { weight: 1, port: 80 }, rs3: { weight: 1, port: 80 } }
  wlc:
    vip: 10.0.0.100
    port: 8004
    mode: nat
    scheduler: wlc
    reals: { rs1: { weight: 3, port: 80 }, rs2: { weight: 2, port: 80 }, rs3: { weight: 1, port: 80 } }
  lblc:
    vip: 10.0.0.100
    port: 8005
    mode: nat
    scheduler: lblc
    reals: { rs1: { weight: 4, port: 80 }, rs2: { weight: 4, port: 80 }, rs3: { weight: 4, port: 80 } }
  lblcr:
    vip: 10.0.0.100
    port: 8006
    mode: nat
    scheduler: lblcr
    reals: { rs1: { weight: 4, port: 80 }, rs2: { weight: 4, port: 80 }, rs3: { weight: 4, port: 80 } }
  dh:
    vip: 10.0.0.100
    port: 8007
    mode: nat
    scheduler: dh
    reals: { rs1: { weight: 1, port: 80 }, rs2: { weight: 1, port: 80 }, rs3: { weight: 1, port: 80 } }
  sh:
    vip: 10.0.0.100
    port: 8008
    mode: nat
    scheduler: sh
    reals: { rs1: { weight: 1, port: 80 }, rs2: { weight: 1, port: 80 }, rs3: { weight: 1, port: 80 } }
  sed:
    vip: 10.0.0.100
    port: 8009
    mode: nat
    scheduler: sed
    reals: { rs1: { weight: 3, port: 80 }, rs2: { weight: 2, port: 80 }, rs3: { weight: 1, port: 80 } }
  nq:
    vip: 10.0.0.100
    port: 8010
    mode: nat
    scheduler: nq
    reals: { rs1: { weight: 3, port: 80 }, rs2: { weight: 2, port: 80 }, rs3: { weight: 1, port: 80 } }
  fo:
    vip: 10.0.0.100
    port: 8011
    mode: nat
    scheduler: fo
    reals: { rs1: { weight: 3, port: 80 }, rs2: { weight: 2, port: 80 }, rs3: { weight: 1, port: 80 } }
  ovf:
    vip: 10.0.0.100
    port: 8012
    mode: nat
    scheduler: ovf
    # lint_ignore ovf-low-weights: the overflow is what this lab shows
    reals: { rs1: { weight: 5, port: 80 }, rs2: { weight: 4, port: 80 }, rs3: { weight: 3, port: 80 } }
  mh:
    vip: 10.0.0.100
    port: 8013
    mode: nat
    scheduler: mh
    reals: { rs1: { weight: 1, port: 80 }, rs2: { weight: 1, port: 80 }, rs3: { weight: 1, port: 80 } }
