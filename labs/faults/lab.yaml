# yaml-language-server: $schema=../../lab.schema.json
lab: faults
source: kinds of fault, on the topology of fnat-keepalived

segments:
  lan: 192.168.100.0/24

nodes:
  client: { kind: client,     lan: 192.168.100.146 }
  lb1:    { kind: director,   lan: 192.168.100.11, lips: [192.168.100.200] }
  lb2:    { kind: director,   lan: 192.168.100.12, lips: [192.168.100.201] }
  rs1:    { kind: realserver, lan: 192.168.100.2 }
  rs2:    { kind: realserver, kernel: uml, lan: 192.168.100.3 }

services:
  web:
    vip: 192.168.100.254
    port: 80
    mode: fnat
    scheduler: rr
    reals: { rs1: 100, rs2: 100 }
    health: { tcp: 3s, interval: 3s, retry: 2, inhibit: true }
  stream: { vip: 192.168.100.253, port: 53, protocol: udp, mode: fnat, reals: { rs2: 1 } }

vrrp:
  VI_1:
    on: lan
    id: 123
    advert: 1s
    password: lvslab
    priorities: { lb1: 100, lb2: 80 }
    addresses: [web, stream]

scenario:
  - contract: web
  - contract: stream
  - fault: { inject: 'drain:rs1', flow: survives, during: [ { weight: 0, real: rs1 }, { responds: web, by: rs2 } ], healed: [ { weight: 100, real: rs1 }, { responds: web, by: [rs1, rs2] } ] }
  - fault: { inject: 'reset:rs1', during: [ { weight: 0, real: rs1 }, { responds: web, by: rs2, for: 1s } ], healed: [ { weight: 100, real: rs1 } ] }
  - fault: { inject: 'reset:rs2', during: [ { weight: 0, real: rs2 }, { responds: web, by: rs1, for: 1s } ], healed: [ { weight: 100, real: rs2 } ] }
  - fault: { inject: 'drop-payload:rs1', outage: partial, during: [ { weight: 100, real: rs1, for: 5s } ] }
  - fault: { inject: 'drop-payload:rs2', outage: partial, during: [ { weight: 100, real: rs2, for: 5s } ] }
  - fault: { inject: 'slow:rs1=400ms' }
  - fault: { inject: "pause:rs1" }
  - fault: { inject: 'drop-ingress:lb1@lan', outage: until-healed }
  - fault: { inject: 'drop-egress:lb1' }
  # The probes need about 12% of a slow CPU on lb1. With less, it is overloaded for as long as the limit lasts.
  - fault: { inject: 'cpu-limit:lb1=25%' }
  - fault: { inject: 'cpu-limit:lb1=3%', outage: partial }
  - fault: { inject: 'loss:lb1=20%', outage: partial }
  - fault: { inject: 'duplicate:rs2=50%', service: stream }
  - fault: { inject: 'delay:lb1=50ms' }
  - fault: { inject: 'delay:rs1=50ms', during: [ { run: { on: client, command: "ping -c 3 192.168.100.2", matches: "min/avg/max/mdev = [5-9]\\d" } } ], healed: [ { run: { on: client, command: "ping -c 3 192.168.100.2", matches: "min/avg/max/mdev = [0-4]?\\d\\." } } ] }
  - fault: { inject: 'rate:lb1=1mbit' }
  # Before the next failover: keepalived repeats its gratuitous ARP 5 s after one, which would undo this fault.
  - fault: { inject: 'arp-spoof:rs2=192.168.100.254', during: [ { run: { on: client, command: "ip neigh show 192.168.100.254", matches: "02:00:c0:a8:64:03", within: 2s } } ] , healed: [ { responds: web, by: [rs1, rs2], within: 10s } ] }
  - fault: { inject: 'flap:lb1=300ms', outage: partial }
  # lb1 keeps the VIPs, so both directors answer for them
  - fault: { inject: 'kill:lb1/keepalived', split_brain: true }
  - fault: { inject: 'hang:lb1/keepalived', split_brain: true }
  # DPVS on packet sockets has no kernel of its own
  - fault: { inject: 'hang:lb1/kernel' }
    driver: ipvs
  - fault: { inject: 'kill:lb1/kernel' }
    driver: ipvs
  - fault: { inject: 'stop:lb1' }
  - fault: { inject: 'kill:lb2' }
