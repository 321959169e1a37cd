# yaml-language-server: $schema=../../lab.schema.json
lab: arp-problem
source: LVS and Keepalived by example, the ARP problem

segments:
  lan: 192.168.18.0/24

nodes:
  client: { kind: client, lan: 192.168.18.9 }
  # three interfaces on one subnet
  pc:
    kind: host
    interfaces:
      - { on: lan, address: 192.168.18.1 }
      - { on: lan, address: 192.168.18.2 }
      - { on: lan, address: 192.168.18.3 }

scenario:
  - arp: { address: 192.168.18.1, from: client, replies: 3 }
  - run:
      on: pc
      command: sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
      title: arp_ignore=1 and arp_announce=2 are set
  - arp: { address: 192.168.18.1, from: client, replies: 1 }
