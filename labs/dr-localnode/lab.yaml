# yaml-language-server: $schema=../../lab.schema.json
lab: dr-localnode
source: two nodes that are both director and real server

segments: { lan: 10.20.0.0/24 }

nodes:
  client: { kind: client,   lan: 10.20.0.48 }
  lb1:    { kind: director, lan: 10.20.0.11 }
  lb2:    { kind: director, lan: 10.20.0.12 }

services:
  web: { vip: 10.20.0.100, port: 80, mode: dr, scheduler: rr, reals: { lb1: 1, lb2: 1 }, health: { http: /, timeout: 1s, interval: 1s } }

vrrp:
  VI: { on: lan, id: 1, priorities: { lb1: 100, lb2: 80 }, addresses: [web] }

scenario:
  - contract: web
  - fault: { inject: kill:lb1 }
