# yaml-language-server: $schema=../../lab.schema.json
lab: vrrp
source: keepalived.conf(5), RFC 3768 and RFC 5798; VRRP features that the documents do not show

segments:
  lan: [192.168.100.0/24, "2001:db8::/64"]
  side: 192.168.200.0/24

nodes:
  client: { kind: client,     lan: [192.168.100.48, "2001:db8::48"], side: 192.168.200.48 }
  lb1:    { kind: director,   lan: [192.168.100.11, "2001:db8::11"], side: 192.168.200.11 }
  lb2:    { kind: director,   lan: [192.168.100.12, "2001:db8::12"], side: 192.168.200.12 }
  rs1:    { kind: realserver, lan: [192.168.100.2, "2001:db8::2"] }
  rs2:    { kind: realserver, lan: [192.168.100.3, "2001:db8::3"] }

services:
  quick:   { vip: 192.168.100.101, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  six:     { vip: "2001:db8::101", port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  unicast: { vip: 192.168.100.102, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  late:    { vip: 192.168.100.103, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  script:  { vip: 192.168.100.104, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  nic:     { vip: 192.168.100.105, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  dns:     { vip: 192.168.100.107, port: 53, protocol: udp, mode: dr, reals: { rs1: 1, rs2: 1 } }
  # the sync daemon replicates client assignments to the backup
  sticky:  { vip: 192.168.100.108, port: 80, mode: dr, persistence: 60s, reals: { rs1: 1, rs2: 1 } }
  stays:   { vip: 192.168.100.106, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }

vrrp:
  # version 3 counts in hundredths of a second
  QUICK: &quick { on: lan, id: 1, version: 3, advert: 200ms, priorities: { lb1: 100, lb2: 80 }, addresses: [quick, dns] }
  SIX: { <<: *quick, id: 2, addresses: [six] }
  UNICAST: { on: lan, id: 3, unicast: true, password: lvslab, priorities: { lb1: 100, lb2: 80 }, addresses: [unicast] }
  LATE: { <<: *quick, id: 4, preempt: 2s, addresses: [late] }
  SCRIPT:
    <<: *quick
    id: 5
    addresses: [script]
    track: [{ script: test ! -e /tmp/down, weight: -50, interval: 1s, rise: 3, fall: 2 }]
  NIC:
    <<: *quick
    id: 6
    addresses: [nic]
    track: [{ segment: side, weight: -50 }]
  WELL:
    <<: *quick
    id: 9
    addresses: [192.168.100.109]
    track: [{ script: test ! -e /tmp/down, weight: 30, interval: 1s }]
  STICKY: { <<: *quick, id: 8, syncdaemon: true, addresses: [sticky] }
  # Slower than the others: when all instances fail over together on a busy host, keepalived stalls for most of a second.
  STAYS: { <<: *quick, id: 7, advert: 500ms, preempt: false, addresses: [stays] }

scenario:
  - contract: quick
  - contract: six
  - contract: unicast
  - contract: late
  - contract: script
  - contract: nic
  - contract: dns
  - contract: sticky
  - contract: stays
  - run: { on: lb1, command: touch /tmp/down, title: the tracked script fails on lb1 }
    probe: false
  - check: { master: lb2, instance: SCRIPT }
  - check: { master: lb2, instance: WELL }
  - check: { master: lb1, instance: QUICK }
  - run: { on: lb1, command: rm /tmp/down, title: the tracked script succeeds again on lb1 }
    probe: false
  - check: { master: lb1, instance: SCRIPT }
  - check: { master: lb1, instance: WELL }
  - fault:
      inject: cut:lb1@side
      service: nic
      during: [{ master: lb2, instance: NIC }, { master: lb1, instance: SCRIPT }]
      healed: [{ master: lb1, instance: NIC }]
  - fault: { inject: kill:lb1, service: sticky, sticky: true }
  # UDP: datagrams from a new port each, and a stream of numbered datagrams from one port
  - fault: { inject: stop:lb1/keepalived, service: dns }
  - fault: { inject: kill:lb1, service: six, healed: [{ master: lb2, instance: STAYS, for: 2s }] }
