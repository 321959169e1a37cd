# yaml-language-server: $schema=../../lab.schema.json
lab: health-checks
source: keepalived.conf(5), every kind of health check

segments:
  wan: 10.0.0.0/24
  lan: 192.168.100.0/24

nodes:
  client: { kind: client, wan: 10.0.0.48 }
  lb:
    kind: director
    wan: 10.0.0.1
    lan: 192.168.100.1
    files: { /root/weight.sh: ./weight.sh }
  rs1: &rs
    kind: realserver
    lan: 192.168.100.2
    routes: { default: 192.168.100.1 }
    serve: [443/tls, 53/dns]
  rs2: { <<: *rs, lan: 192.168.100.3 }
  sorry: { kind: host, lan: 192.168.100.9, routes: { default: 192.168.100.1 }, serve: [80/tcp] }

# a service for each kind of check; all use port 80 of the real servers
services:
  status:
    vip: 10.0.0.100
    port: 8001
    mode: nat
    reals: &reals { rs1: { weight: 1, port: 80 }, rs2: { weight: 1, port: 80 } }
    health: { http: [{ path: /, status: 200 }, /json], timeout: 1s, interval: 1s }
  digest:
    vip: 10.0.0.100
    port: 8002
    mode: nat
    reals: *reals
    # what `genhash -s 192.168.100.2 -p 80 -u /big` prints
    health: { http: { path: /big, digest: 703e8c8dce5c95a1df7335a1df08f8fb }, timeout: 1s, interval: 1s }
  tls:
    vip: 10.0.0.100
    port: 8003
    mode: nat
    reals: *reals
    health: { ssl: /, timeout: 1s, interval: 1s, port: 443 }
  script:
    vip: 10.0.0.100
    port: 8004
    mode: nat
    reals: *reals
    health: { misc: "curl -fs -m 14 -o /dev/null http://{address}:{port}/json", timeout: 15s, interval: 1s }
  weights:
    vip: 10.0.0.100
    port: 8005
    mode: nat
    scheduler: wrr
    reals: *reals
    health: { misc: { script: "sh /root/weight.sh {address}", dynamic: true }, timeout: 15s, interval: 1s }
  names:
    vip: 10.0.0.100
    port: 8006
    mode: nat
    reals: *reals
    health: { dns: { name: www.example.com, type: AAAA }, timeout: 1s, interval: 1s, port: 53 }
  datagrams:
    vip: 10.0.0.100
    port: 8007
    protocol: udp
    mode: nat
    reals: { rs1: { weight: 1, port: 80 }, rs2: { weight: 1, port: 80 } }
    health: { udp: 1s, interval: 1s }
  quorate:
    vip: 10.0.0.100
    port: 8008
    mode: nat
    reals: *reals
    health: { tcp: 1s, interval: 1s }
    quorum: { weight: 2, up: "echo up >> /tmp/quorum", down: "echo down >> /tmp/quorum" }
    sorry: sorry

scenario:
  - contract: status
  - contract: digest
  - contract: tls
  - contract: script
  - contract: weights
  - contract: names
  - contract: datagrams
  - contract: quorate
  - fault:
      inject: stop:rs1/nginx
      # these checks do not depend on nginx, so rs1 keeps getting connections
      outage: { weights: partial, names: partial }
      during:
        - { weight: none, real: rs1, service: status }
        - { weight: none, real: rs1, service: digest }
        - { weight: none, real: rs1, service: tls }
        - { weight: none, real: rs1, service: script }
        - { weight: none, real: rs1, service: quorate }
        - { weight: 1, real: rs1, service: names }
        - { weight: 1, real: rs1, service: datagrams }
        - run: { on: lb, command: tail -n 1 /tmp/quorum, matches: ^down$, title: the quorum is lost, within: 3s }
      healed:
        - { weight: 1, real: rs1, service: status }
        - { weight: 1, real: rs1, service: tls }
        - run: { on: lb, command: tail -n 1 /tmp/quorum, matches: ^up$, title: the quorum is reached again, within: 3s }
  - run: { on: rs1, command: cp /lab/www/big /tmp/big && echo other > /lab/www/big, title: one real server serves different content }
  - check: { weight: none, real: rs1, service: digest }
  - check: { weight: 1, real: rs1, service: status }
  - run: { on: rs1, command: cp /tmp/big /lab/www/big, title: it serves the original content again }
  - check: { weight: 1, real: rs1, service: digest }
  - fault: { inject: stop:rs2/dnsmasq, during: [{ weight: none, real: rs2, service: names }] }
  - fault: { inject: stop:rs2/answer, during: [{ weight: none, real: rs2, service: datagrams }] }
  - run: { on: lb, command: echo 12 > /tmp/weight-192.168.100.2, title: the check script of one real server exits with 12 }
  - check: { weight: 10, real: rs1, service: weights }
  - run: { on: rs1, command: svc stop nginx, title: both real servers stop }
    probe: false
  - run: { on: rs2, command: svc stop nginx, title: both real servers stop }
    probe: false
  - check: { responds: quorate, by: sorry, within: 5s, for: 1s }
  - run: { on: rs2, command: svc start nginx, title: one comes back; the quorum is still not reached }
    probe: false
  - check: { responds: quorate, by: sorry, for: 3s }
  - run: { on: rs1, command: svc start nginx, title: both are back }
    probe: false
  - check: { responds: quorate, by: [rs1, rs2], within: 5s }
