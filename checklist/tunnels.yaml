# yaml-language-server: $schema=../lab.schema.json
lab: checklist-tunnels
source: DPVS release checklist, tunnels over bonds and VLANs
driver: dpvs

segments:
  wan: 123.1.2.0/24
  link1: none
  link2: none

nodes:
  www1: { kind: host, wan: 123.1.2.81, serve: [80/tcp, 80/udp] }
  www2: { kind: host, wan: 123.1.2.82, serve: [80/tcp, 80/udp] }
  lb:
    kind: director
    wan: 123.1.2.3
    link1: none
    link2: none
    devices:
      bond1: { bond: 0, over: [link1, link2], address: 1.1.1.1/24 }
      bond1.100: { vlan: 100, over: bond1, address: 2.2.2.1/24 }
      gre1: { gre: { local: 1.1.1.1, remote: 1.1.1.2 }, address: 10.1.1.1/30 }
      gre2: { gre: { local: 2.2.2.1, remote: 2.2.2.2 }, address: 10.1.2.1/30 }
  remote:
    kind: host
    link1: none
    link2: none
    devices:
      bond1: { bond: 0, over: [link1, link2], address: 1.1.1.2/24 }
      bond1.100: { vlan: 100, over: bond1, address: 2.2.2.2/24 }
      gre1: { gre: { local: 1.1.1.2, remote: 1.1.1.1 }, address: 10.1.1.2/30 }
      gre2: { gre: { local: 2.2.2.2, remote: 2.2.2.1 }, address: 10.1.2.2/30 }
    routes: { 123.1.2.81: 10.1.1.1, 123.1.2.82: 10.1.2.1 }

snat:
  over-bond: { from: 10.1.1.0/30, to: 123.1.2.3, out: wan, outside: www1 }
  over-vlan: { from: 10.1.2.0/30, to: 123.1.2.3, out: wan, outside: www2 }

scenario:
  - contract: over-bond
    covers: bond-gre
  - contract: over-vlan
    covers: bond-vlan-gre
