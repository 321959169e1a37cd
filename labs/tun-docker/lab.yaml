# yaml-language-server: $schema=../../lab.schema.json
lab: tun-docker
source: LVS practice (NAT, TUN and Docker), LVS and Docker

segments:
  lan: 172.17.0.0/16
  # the host's bridge, docker0 in the document
  docker: 172.18.0.0/16

nodes:
  client: { kind: client,   lan: 172.17.42.9 }
  lb:     { kind: director, lan: 172.17.42.1 }
  # the tunnel endpoint; forwards packets for the VIP to the container
  docker1:
    kind: realserver
    lan: 172.17.42.40
    docker: 172.18.0.1
    sysctls: { net.ipv4.ip_forward: 1 }
    setup: ./dnat.sh
  # the container behind it
  box:
    kind: host
    docker: 172.18.0.2
    routes: { default: 172.18.0.1 }
    setup: ./sshd.sh

services:
  ssh:
    vip: 172.17.42.200
    port: 36000
    mode: tun
    scheduler: rr
    app: banner
    persistence: 50s
    reals: { docker1: 1 }
    health: { tcp: 3s, interval: 6s, retry: 3, retry_delay: 3s, port: 22 }

scenario:
  - contract: ssh
  - run:
      on: client
      command: request -l 172.17.42.200 36000
      title: the container's ssh banner comes through the VIP
      matches: SSH-2.0-
