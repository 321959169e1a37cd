# yaml-language-server: $schema=../lab.schema.json
lab: checklist-redirect
source: DPVS release checklist, SNAT with several workers
driver: dpvs

segments:
  wan: 123.1.2.0/24
  lan: 192.168.100.0/24

nodes:
  www: { kind: host, wan: 123.1.2.80, serve: [80/tcp] }
  lb: { kind: director, wan: 123.1.2.3, lan: 192.168.100.1, workers: 2 }
  host1: { kind: host, lan: 192.168.100.2, routes: { default: 192.168.100.1 } }

snat:
  pings: { from: 192.168.100.0/24, to: 123.1.2.3, out: wan, protocols: [icmp] }

scenario:
  - contract: pings
    covers: snat-icmp
