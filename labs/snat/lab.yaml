# yaml-language-server: $schema=../../lab.schema.json
lab: snat
source: DPVS tutorial, SNAT mode

segments:
  net: 203.0.113.0/24
  wan: 123.1.2.0/24
  lan: 192.168.100.0/24

nodes:
  www:   { kind: host,     net: 203.0.113.80, serve: [80/tcp, 80/udp], routes: { default: 203.0.113.1 } }
  gw:    { kind: switch,   net: 203.0.113.1, wan: 123.1.2.1 }
  lb:    { kind: director, wan: 123.1.2.3, lan: 192.168.100.1, routes: { default: 123.1.2.1 } }
  host1: { kind: host,     lan: 192.168.100.2, routes: { default: 192.168.100.1 } }
  host2: { kind: host,     lan: 192.168.100.3, routes: { default: 192.168.100.1 } }

snat:
  out1: { from: 192.168.100.0/24, to: 123.1.2.3, out: wan, inside: host1 }
  out2: { from: 192.168.100.0/24, to: 123.1.2.3, out: wan, inside: host2 }

scenario:
  - contract: out1
    covers: snat-tcp-udp
  - contract: out2
  - run:
      on: host1
      command: ping -c2 -i 0.2 -w 5 123.1.2.1
      title: the gateway answers pings from inside
      matches: 2 received
  - run:
      on: host1
      command: curl -s 203.0.113.80
      title: the outside host sees the WAN address
      matches: "Your ip:port : 123.1.2.3:"
