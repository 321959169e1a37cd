# yaml-language-server: $schema=../../lab.schema.json
lab: long-connections
source: ipvsadm(8), connection synchronization; RFC 6455

segments: { wan: 10.20.0.0/24, lan: 10.21.0.0/24 }

nodes:
  client: { kind: client,     wan: 10.20.0.48 }
  lb1:    { kind: director,   wan: 10.20.0.11, lan: 10.21.0.11 }
  lb2:    { kind: director,   wan: 10.20.0.12, lan: 10.21.0.12 }
  rs1:    { kind: realserver, lan: 10.21.0.2, routes: { default: 10.21.0.1 } }
  rs2:    { kind: realserver, lan: 10.21.0.3, routes: { default: 10.21.0.1 } }

services:
  chat:  { vip: 10.20.0.100, port: 80, mode: nat, app: websocket, reals: { rs1: 1, rs2: 1 } }
  files: { vip: 10.20.0.100, port: 81, mode: nat, app: download,  reals: { rs1: 1, rs2: 1 } }

vrrp:
  outside: &both { on: wan, id: 20, version: 3, advert: 500ms, sync: pair, priorities: { lb1: 100, lb2: 90 }, addresses: [chat] }
  # the gateway of the real servers moves with the VIP, and the backup knows the master's connections
  inside: { <<: *both, on: lan, id: 21, syncdaemon: true, addresses: [10.21.0.1] }

scenario:
  - contract: chat
  - contract: files
  # all connections survive the failover. A restarted lb1 takes the VIP back before the sync daemon has sent it the idle ones
  - fault: { inject: kill:lb1, flows: 8, flow: survives, failback: { flow: breaks } }
  # a director that was only paused still knows them
  - fault: { inject: pause:lb1, flow: survives }
  # connections break when their real server fails
  - fault: { inject: kill:rs1, outage: partial, flows: 8, flow: breaks }
