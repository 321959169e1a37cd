# yaml-language-server: $schema=../../lab.schema.json
lab: dr-bird
source: BIRD announces the VIP while a health check passes

segments:
  net: 10.21.0.0/24
  link1: 172.20.0.0/30
  link2: 172.20.0.4/30
  lan: 10.20.0.0/24

nodes:
  client: { kind: client, net: 10.21.0.48, routes: { default: 10.21.0.1 } }
  switch: { kind: switch, net: 10.21.0.1, link1: 172.20.0.1, link2: 172.20.0.5, lan: 10.20.0.254 }
  lb1:
    kind: director
    link1: 172.20.0.2
    lan: 10.20.0.11
    routes: { default: 172.20.0.1 }
    packages: [bird2]
    files: { /etc/bird/bird.conf: ./lb1.conf, /root/check.sh: ./check.sh }
    programs: &programs
      bird: { command: bird -f -s /run/bird.ctl, ready: tcp:179 }
      check: { command: sh /root/check.sh }
  lb2:
    kind: director
    link2: 172.20.0.6
    lan: 10.20.0.12
    routes: { default: 172.20.0.5 }
    packages: [bird2]
    files: { /etc/bird/bird.conf: ./lb2.conf, /root/check.sh: ./check.sh }
    programs: *programs
  rs1: { kind: realserver, lan: 10.20.0.2, routes: { default: 10.20.0.254 } }
  rs2: { kind: realserver, lan: 10.20.0.3, routes: { default: 10.20.0.254 } }

services:
  web: { vip: 198.51.100.7, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 }, health: { tcp: 1s, interval: 1s, retry: 0 } }

bgp:
  wan: { on: [link1, link2], as: 64512, peer: 64513, hold: 3s, program: bird, addresses: [web] }

scenario:
  - contract: web
  # lb1 loses its real servers, so its health check withdraws the VIP
  - fault:
      inject: cut:lb1@lan
      outage: 5s
      during:
        - run: { on: switch, command: "! ip route show 198.51.100.7 | grep 172.20.0.2", within: 5s, title: the switch stops using lb1 }
  - fault: kill:lb1/bird
  - fault: kill:lb1
