lab: reload
source: keepalived reloads under traffic, without loss on unchanged services
segments: { lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb: { kind: director, lan: 10.20.0.1, keepalived: ./keepalived.conf }
  rs1: { kind: realserver, lan: 10.20.0.2, serve: [81/tcp] }
  rs2: { kind: realserver, lan: 10.20.0.3, serve: [81/tcp] }
services:
  web: { vip: 10.20.0.100, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 }, health: { tcp: 1s, interval: 1s } }
scenario:
  - contract: web
  - fault: { inject: reload:lb/keepalived, flow: survives }
  - fault:
      inject: reload:lb/keepalived
      with: ./new.conf
      flow: survives
      during:
        - run: { on: client, command: curl -s -m 1 10.20.0.100:81, matches: rs1, within: 10s, title: the service on port 81 is there }
      healed:
        - run: { on: client, command: curl -s -m 1 10.20.0.100:81, exit_code: 7, within: 10s, title: the service on port 81 is removed }
          driver: ipvs
        # DPVS does not refuse a connection to a port without a service
        - run: { on: client, command: curl -s -m 1 10.20.0.100:81, exit_code: 28, within: 10s, title: the service on port 81 is removed }
          driver: dpvs
