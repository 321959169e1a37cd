# yaml-language-server: $schema=../../lab.schema.json
lab: dpvs-toa
source: reports of real servers that do not learn the address of every client
driver: dpvs

segments:
  lan: 192.168.100.0/24
  wan: 10.0.0.0/16

nodes:
  # a guest kernel can delay outgoing packets
  client: { kind: client,     wan: 10.0.0.48, kernel: uml, sysctls: { net.ipv4.tcp_fastopen: 1 } }
  lb:     { kind: director,   lan: 192.168.100.1, wan: 10.0.0.1, lips: [192.168.100.200] }
  # enable TCP Fast Open for servers (2), including those that do not request it (1024)
  rs1:    { kind: realserver, lan: 192.168.100.2, sysctls: { net.ipv4.tcp_fastopen: 1026 } }

services:
  web: { vip: 10.0.0.100, port: 80, mode: fnat, scheduler: rr, app: toa, reals: { rs1: 1 } }

scenario:
  - contract: web
  - fault:
      # the response is sent before the handshake ACK arrives
      inject: delay:client=100ms
      during:
        - run:
            on: client
            command: ip tcp_metrics flush; curl -s --tcp-fastopen 10.0.0.100
            title: the first connection brings a cookie for Fast Open, and its client is known
            matches: 'toa_remote_addr : 10\.0\.0\.48:'
        - run:
            on: client
            command: curl -s --tcp-fastopen 10.0.0.100
            title: the second has its request in the SYN, and its client is unknown
            matches: 'toa_remote_addr : none'
        - run:
            on: client
            command: curl -s 10.0.0.100
            title: without Fast Open the client is known again
            matches: 'toa_remote_addr : 10\.0\.0\.48:'
