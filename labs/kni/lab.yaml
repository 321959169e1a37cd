# yaml-language-server: $schema=../../lab.schema.json
lab: kni
source: DPVS tutorial, KNI device
driver: dpvs

segments:
  lan: 192.168.100.0/24

nodes:
  client: { kind: client, lan: 192.168.100.9 }
  lb:
    kind: director
    lan: 192.168.100.1
    lips: [192.168.100.200]
    # DPVS owns the NIC, as in the tutorial; the virtual machine's kernel provides KNI devices
    ports: virtio
    # on dpdk0.kni, where the kernel responds to pings and a server listens on the SSH port
    kni: [192.168.100.28]
    serve: [22/tcp]
  rs1: { kind: realserver, lan: 192.168.100.2 }
  rs2: { kind: realserver, lan: 192.168.100.3 }

services:
  web: { vip: 192.168.100.254, port: 80, mode: fnat, reals: { rs1: 1, rs2: 1 } }

scenario:
  - contract: web
  # DPVS has idle priority on the virtual machine's only CPU. Commands and table readings delay requests by up to a
  # second, which is beyond the probe's timeout.
  - run:
      on: lb
      command: ip -brief addr show dev dpdk0.kni
      title: the kernel has its address on the KNI device
      matches: ^dpdk0\.kni .* 192\.168\.100\.28/24
    probe: false
  - run:
      on: lb
      command: dpip route show
      title: DPVS passes packets for this address to the kernel
      matches: ^inet 192\.168\.100\.28/32 .* dev dpdk0 .* scope kni_host
    probe: false
  - run:
      on: client
      command: ping -c3 -i 0.2 -w 5 192.168.100.28
      title: the kernel answers pings
      matches: 3 received
    probe: false
  - run:
      on: client
      command: curl -s http://192.168.100.28:22/
      title: a program of the director answers on the port of ssh
      matches: "I am lb"
    probe: false
    covers: kni
  - contract: web
