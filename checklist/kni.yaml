# yaml-language-server: $schema=../lab.schema.json
lab: checklist-kni
source: DPVS release checklist, KNI
driver: dpvs

segments:
  lan: [10.0.0.0/24, "fd00:1::/64"]
  link1: none
  link2: none

nodes:
  lb:
    kind: director
    ports: virtio
    lan: [10.0.0.1, "fd00:1::1"]
    link1: none
    link2: none
    devices:
      dpdk0.100: { vlan: 100, over: lan, address: 10.100.0.1/24 }
      bond1: { bond: 0, over: [link1, link2], address: 10.1.0.1/24 }
      bond1.101: { vlan: 101, over: bond1, address: 10.101.0.1/24 }
    kni: [10.0.0.28, 10.100.0.28, 10.1.0.28, 10.101.0.28]
    serve: [22/tcp]
  client:
    kind: host
    lan: [10.0.0.48, "fd00:1::48"]
    link1: none
    link2: none
    devices:
      vlan100: { vlan: 100, over: lan, address: 10.100.0.48/24 }
      bond1: { bond: 0, over: [link1, link2], address: 10.1.0.48/24 }
      bond1.101: { vlan: 101, over: bond1, address: 10.101.0.48/24 }

scenario:
  - run: { on: client, command: 'curl -s -m 5 http://10.0.0.28:22/', matches: I am lb, within: 30s }
    covers: [kni, dpip-route-4]
  - run: { on: client, command: 'curl -s -m 5 http://10.100.0.28:22/', matches: I am lb, within: 30s }
    covers: vlan-kni
  - run: { on: client, command: 'curl -s -m 5 http://10.1.0.28:22/', matches: I am lb, within: 30s }
    covers: bond-kni
  - run: { on: client, command: 'curl -s -m 5 http://10.101.0.28:22/', matches: I am lb, within: 30s }
    covers: bond-vlan-kni
  - run: { on: lb, command: 'dpip -6 route add fd00:1::28/128 dev dpdk0 scope kni_host && ip addr add fd00:1::28/64 dev dpdk0.kni nodad' }
    covers: dpip-route-6
  - run: { on: client, command: 'curl -s -m 5 http://[fd00:1::28]:22/', matches: I am lb, within: 30s }
    covers: dpip-route-6
  - run: { on: lb, command: ip addr add 239.1.2.3/32 dev dpdk0.kni autojoin && ip addr add 10.0.0.29/24 dev dpdk0.kni }
    covers: kni-multicast-4
  - run: { on: lb, command: dpip -v link show dpdk0, matches: '01:00:5[eE]:01:02:03', within: 30s }
    covers: kni-multicast-4
  - run: { on: lb, command: dpip -v link show dpdk0, matches: '33:33:[fF]{2}:00:00:28', within: 30s }
    covers: kni-multicast-6
  - run: { on: lb, command: 'dpip link set dpdk0 forward2kni on && (tcpdump -c1 -lni dpdk0.kni ''icmp and dst 10.0.0.1'' > /tmp/copy 2>&1 &)' }
    covers: forward2kni
  - run: { on: client, command: ping -c1 -W5 10.0.0.1; ping -i 0.5 -w 30 10.0.0.1 > /dev/null 2>&1 & }
    covers: forward2kni
  - run: { on: lb, command: cat /tmp/copy, matches: echo request, within: 30s }
    covers: forward2kni
