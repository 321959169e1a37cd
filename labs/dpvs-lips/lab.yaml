# yaml-language-server: $schema=../../lab.schema.json
lab: dpvs-lips
source: per-service LIPs (local_address_group, ipvsadm --add-laddr)
driver: dpvs

segments:
  lan: 192.168.100.0/24
  wan: 10.0.0.0/16

nodes:
  client: { kind: client,     wan: 10.0.0.48 }
  lb:
    kind: director
    lan: 192.168.100.1
    wan: 10.0.0.1
    lips: [192.168.100.200, 192.168.100.201, 192.168.100.202]
  rs1:    { kind: realserver, lan: 192.168.100.2 }
  rs2:    { kind: realserver, lan: 192.168.100.3 }

services:
  web: { vip: 10.0.0.100, port: 80, mode: fnat, scheduler: rr, reals: { rs1: 1, rs2: 1 }, lips: [192.168.100.200] }
  app:
    vip: 10.0.0.100
    port: 8080
    mode: fnat
    scheduler: rr
    reals: { rs1: 1, rs2: 1 }
    lips: [192.168.100.201, 192.168.100.202]

scenario:
  - contract: web
  - contract: app
  - run:
      on: lb
      command: ipvsadm -G
      title: each service has LIPs of its own
      matches: '10\.0\.0\.100:80 +1 *\n +192\.168\.100\.200 '
  - run:
      on: client
      command: for i in $(seq 20); do curl -s -m 2 http://10.0.0.100:80; done | grep -o '192\.168\.100\.20[0-2]' | sort -u
      title: connections to the service with one LIP come from it
      matches: '^192\.168\.100\.200$'
  - run:
      on: client
      command: for i in $(seq 20); do curl -s -m 2 http://10.0.0.100:8080; done | grep -o '192\.168\.100\.20[0-2]' | sort -u
      title: connections to the service with two LIPs come from both
      matches: '^192\.168\.100\.201\n192\.168\.100\.202$'
    covers: one-laddr
  - run:
      on: lb
      command: ipvsadm --del-laddr -z 192.168.100.202 -t 10.0.0.100:8080 -F dpdk0
      title: one LIP is removed
    probe: false
  - run:
      on: client
      command: for i in $(seq 20); do curl -s -m 2 http://10.0.0.100:8080; done | grep -o '192\.168\.100\.20[0-2]' | sort | uniq -c
      title: all connections are answered, and come from the other LIP
      matches: '^ +20 192\.168\.100\.201$'
  - run:
      on: lb
      command: ipvsadm --add-laddr -z 192.168.100.202 -t 10.0.0.100:8080 -F dpdk0
      title: the LIP is added again
