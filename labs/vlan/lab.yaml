# yaml-language-server: $schema=../../lab.schema.json
lab: vlan
source: DPVS tutorial, virtual devices (VLAN 100 to 103 on NIC and on bond)

segments:
  v100: 10.100.0.0/24
  v101: 10.101.0.0/24
  v102: 10.102.0.0/24
  v103: 10.103.0.0/24
  # direct links between the director and the switch, carrying tagged frames
  trunk0: none
  trunk1: none
  dpdk2: none
  dpdk3: none

nodes:
  client: { kind: client, v100: 10.100.0.48, v102: 10.102.0.48 }
  lb:
    kind: director
    trunk0: none
    trunk1: none
    dpdk2: none
    dpdk3: none
    devices:
      dpdk0.100: { vlan: 100, over: trunk0, address: 10.100.0.1 }
      dpdk0.101: { vlan: 101, over: trunk0, address: 10.101.0.1 }
      dpdk1.102: { vlan: 102, over: trunk1, address: 10.102.0.1 }
      bond1:     { bond: 4, over: [dpdk2, dpdk3] }
      bond1.103: { vlan: 103, over: bond1, address: 10.103.0.1 }
    lips: [10.101.0.200, 10.103.0.200]
  switch:
    kind: switch
    v100: none
    v101: none
    v102: none
    v103: none
    trunk0: none
    trunk1: none
    dpdk2: none
    dpdk3: none
    devices:
      t0.100: { vlan: 100, over: trunk0 }
      t0.101: { vlan: 101, over: trunk0 }
      t1.102: { vlan: 102, over: trunk1 }
      bond1:  { bond: 4, over: [dpdk2, dpdk3] }
      t2.103: { vlan: 103, over: bond1 }
      br100:  { bridge: true, over: [t0.100, v100] }
      br101:  { bridge: true, over: [t0.101, v101] }
      br102:  { bridge: true, over: [t1.102, v102] }
      br103:  { bridge: true, over: [t2.103, v103] }
  rs1: { kind: realserver, v101: 10.101.0.2 }
  rs2: { kind: realserver, v101: 10.101.0.3 }
  rs3: { kind: realserver, v103: 10.103.0.2 }
  rs4: { kind: realserver, v103: 10.103.0.3 }

services:
  on-nic:  { vip: 10.100.0.100, port: 80, mode: fnat, scheduler: rr, reals: { rs1: 1, rs2: 1 } }
  on-bond: { vip: 10.102.0.100, port: 80, mode: fnat, scheduler: rr, reals: { rs3: 1, rs4: 1 } }

scenario:
  - run:
      on: lb
      command: if command -v dpip; then dpip vlan show link bond1; else ip -d link show bond1.103; fi
      title: the director has VLAN 103 on its bond
      matches: 'bond1\.103[\s\S]* id 103\b'
  - run:
      on: switch
      command: grep -c 'port state. 6[13]$' /proc/net/bonding/bond1
      title: LACP is established on both slaves of the bond, and at its partner, the director
      matches: '^4$'
      within: 20s
  - contract: on-nic
    covers: vlan
  - contract: on-bond
    covers: bond-vlan
