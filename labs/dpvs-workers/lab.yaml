# yaml-language-server: $schema=../../lab.schema.json
lab: dpvs-workers
source: reports of intermittent Full-NAT failures with multiple workers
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
    lips: [192.168.100.200, 192.168.100.201, 192.168.100.202, 192.168.100.203]
    workers: 4
  rs1:    { kind: realserver, lan: 192.168.100.2 }
  rs2:    { kind: realserver, lan: 192.168.100.3 }

services:
  web: { vip: 10.0.0.100, port: 80, mode: fnat, scheduler: conhash, reals: { rs1: 1, rs2: 1 } }

scenario:
  - contract: web
  - run:
      on: lb
      command: dpip link show cpu
      title: four workers have a queue of each port
      matches: 'cpu1[\s\S]*dpdk0:rx0[\s\S]*cpu4[\s\S]*dpdk0:rx3'
  - run:
      on: client
      command: seq 40 | xargs -P 40 -I @ curl -s -m 10 http://10.0.0.100/?@ | grep -c asked
      title: forty of forty connections are answered
      matches: '^40$'
  - run:
      on: lb
      command: sed -i '/redirect on/d' /etc/dpvs.conf; svc stop dpvs; svc start dpvs
      title: DPVS starts again without redirection
    probe: false
  - run:
      on: client
      command: seq 40 | xargs -P 40 -I @ curl -s -m 2 http://10.0.0.100/?@ | grep -c asked
      title: some of forty connections get no answer
      matches: '^[123]?\d$'
    probe: false
