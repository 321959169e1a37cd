# yaml-language-server: $schema=../../lab.schema.json
lab: dpvs-ops
source: reports of missing UDP replies in Full-NAT with one-packet scheduling
driver: dpvs

segments:
  lan: 192.168.100.0/24
  wan: 10.0.0.0/16

nodes:
  client: { kind: client,     wan: 10.0.0.48 }
  lb:     { kind: director,   lan: 192.168.100.1, wan: 10.0.0.1, lips: [192.168.100.200] }
  rs1:    { kind: realserver, lan: 192.168.100.2 }
  rs2:    { kind: realserver, lan: 192.168.100.3 }

services:
  dgram: { vip: 10.0.0.100, port: 6000, protocol: udp, mode: fnat, scheduler: rr, reals: { rs1: 1, rs2: 1 } }

scenario:
  - contract: dgram
  - run:
      on: lb
      command: ipvsadm -E -u 10.0.0.100:6000 -s rr -o && ipvsadm -Z && ipvsadm -ln
      title: DPVS accepts and lists one-packet scheduling
      matches: '^UDP  10\.0\.0\.100:6000 rr ops'
    probe: false
  - run:
      on: client
      command: request -u -n 3 10.0.0.100 6000 | grep -c '"status":0'
      title: no datagram is answered
      matches: '^3$'
    probe: false
  - run:
      on: lb
      command: ipvsadm -ln --stats
      title: the datagrams went to the real servers, and no answer came back through DPVS
      matches: '^UDP  10\.0\.0\.100:6000 +3 +3 +0 +\d+ +0'
    probe: false
  - run:
      on: lb
      command: >-
        ipvsadm -D -u 10.0.0.100:6000 && ipvsadm -A -u 10.0.0.100:6000 -s rr
        && ipvsadm -a -u 10.0.0.100:6000 -r 192.168.100.2:6000 -b -w 1
        && ipvsadm -a -u 10.0.0.100:6000 -r 192.168.100.3:6000 -b -w 1
        && ipvsadm --add-laddr -z 192.168.100.200 -u 10.0.0.100:6000 -F dpdk0
      title: the service is recreated without one-packet scheduling
    probe: false
  - run:
      on: client
      command: request -u -n 4 10.0.0.100 6000 | grep -c '"status":200'
      title: all datagrams are answered
      matches: '^4$'
