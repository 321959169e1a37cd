# yaml-language-server: $schema=../../lab.schema.json
lab: dr-bgp-standby
source: primary and standby directors by MED, each with its own frr.conf

segments:
  net: 10.21.0.0/24
  link1: 172.20.0.0/30
  link2: 172.20.0.4/30
  lan: 10.20.0.0/24

nodes:
  client: { kind: client, net: 10.21.0.48, routes: { default: 10.21.0.1 } }
  switch: { kind: switch, net: 10.21.0.1, link1: 172.20.0.1, link2: 172.20.0.5, lan: 10.20.0.254 }
  lb1: { kind: director, link1: 172.20.0.2, lan: 10.20.0.11, routes: { default: 172.20.0.1 }, frr: ./lb1.conf }
  lb2: { kind: director, link2: 172.20.0.6, lan: 10.20.0.12, routes: { default: 172.20.0.5 }, frr: ./lb2.conf }
  rs1: { kind: realserver, lan: 10.20.0.2, routes: { default: 10.20.0.254 } }
  rs2: { kind: realserver, lan: 10.20.0.3, routes: { default: 10.20.0.254 } }

services:
  web: { vip: 198.51.100.7, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }

# There is no bgp section: the AS numbers, the timers and the standby come from the two files.
scenario:
  - contract: web
  - fault: kill:lb1
  - fault: stop:lb1/bgpd
  - fault: withdraw:lb1
  - fault: drain:lb1
  - fault: kill:lb2
