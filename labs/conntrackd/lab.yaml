# yaml-language-server: $schema=../../lab.schema.json
lab: conntrackd
source: "The conntrack-tools user manual: an active-backup pair"

segments:
  wan: 10.61.0.0/24
  lan: 10.62.0.0/24
  sync: 10.63.0.0/24

nodes:
  client: { kind: client, wan: 10.61.0.48 }
  lb1: &director
    kind: director
    wan: 10.61.0.11
    lan: 10.62.0.11
    sync: 10.63.0.11
    needs: [netfilter]
    packages: [conntrackd]
    sysctls: { net.ipv4.ip_forward: 1 }
    keepalived: ./keepalived.conf
    setup: ./setup.sh
    files:
      /etc/conntrackd/conntrackd.conf: ./conntrackd.conf
      /etc/keepalived/notify.sh: ./notify.sh
      /etc/nftables.conf: ./nftables.conf
    programs:
      conntrackd: { command: conntrackd, ready: udp:3780 }
  lb2: { <<: *director, wan: 10.61.0.12, lan: 10.62.0.12, sync: 10.63.0.12 }
  rs1: { kind: host, lan: 10.62.0.21, routes: { default: 10.62.0.1 }, serve: [80/tcp] }
  rs2: { kind: host, lan: 10.62.0.22, routes: { default: 10.62.0.1 }, serve: [80/tcp] }

services:
  web: { vip: 10.61.0.100, port: 80 }

vrrp:
  VI: { on: wan, id: 61, priorities: { lb1: 100, lb2: 90 }, addresses: [web, 10.62.0.1] }

scenario:
  - contract: web
  - fault: { inject: kill:lb1, flow: survives, flows: 4 }
