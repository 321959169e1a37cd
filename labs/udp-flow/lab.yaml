# yaml-language-server: $schema=../../lab.schema.json
lab: udp-flow
source: a UDP flow with a fixed source port whose real server fails (net.ipv4.vs.expire_nodest_conn)

segments: { wan: 10.21.0.0/24, lan: 10.20.0.0/24 }

nodes:
  client: { kind: client, wan: 10.21.0.48 }
  # reschedule flows as soon as their real server is removed from the table
  lb: { kind: director, wan: 10.21.0.1, lan: 10.20.0.1, sysctls: { net.ipv4.vs.expire_nodest_conn: 1 } }
  rs1: { kind: realserver, lan: 10.20.0.2, routes: { default: 10.20.0.1 }, serve: [80/tcp] }
  rs2: { kind: realserver, lan: 10.20.0.3, routes: { default: 10.20.0.1 }, serve: [80/tcp] }

services:
  log:
    vip: 10.21.0.100
    port: 514
    protocol: udp
    mode: nat
    reals: { rs1: 1, rs2: 1 }
    health: { tcp: 1s, port: 80, interval: 1s, retry: 1, retry_delay: 1s }

scenario:
  - contract: log
  - check: { responds: log, from: one-port }
  - fault: { inject: kill:rs1, service: log }
  - fault: { inject: kill:rs2, service: log }
