# yaml-language-server: $schema=../../lab.schema.json
lab: nat-ftp-broken
source: FTP through NAT, with a backup that does not load ip_vs_ftp

segments:
  wan: 192.0.2.0/24
  lan: 10.21.0.0/24

nodes:
  client: { kind: client, wan: 192.0.2.48 }
  lb1: { kind: director, wan: 192.0.2.11, lan: 10.21.0.11, setup: ./load-helper.sh }
  lb2: { kind: director, wan: 192.0.2.12, lan: 10.21.0.12 }
  rs1: { kind: realserver, lan: 10.21.0.2, routes: { default: 10.21.0.1 } }
  rs2: { kind: realserver, lan: 10.21.0.3, routes: { default: 10.21.0.1 } }

services:
  ftp:
    vip: 192.0.2.100
    port: 21
    mode: nat
    scheduler: rr
    reals: { rs1: 1, rs2: 1 }
    health: { tcp: 1s, interval: 1s }

vrrp:
  front:
    on: wan
    id: 21
    sync: pair
    priorities: { lb1: 100, lb2: 90 }
    addresses: [ftp]
  gateway:
    on: lan
    id: 22
    sync: pair
    priorities: { lb1: 100, lb2: 90 }
    addresses: [10.21.0.1]

scenario:
  - contract: ftp
  - fault: kill:lb1
