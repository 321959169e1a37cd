# yaml-language-server: $schema=../../lab.schema.json
lab: vrrp-vmac
source: VIPs under the virtual MAC address of their VRRP instance

segments:
  lan: [10.20.0.0/24, "2001:db8:20::/64"]

nodes:
  client: { kind: client,     lan: [10.20.0.48, "2001:db8:20::48"] }
  lb1:    { kind: director,   lan: [10.20.0.11, "2001:db8:20::11"], sysctls: &silent { net.ipv6.conf.default.router_solicitations: 0 } }
  lb2:    { kind: director,   lan: [10.20.0.12, "2001:db8:20::12"], sysctls: *silent }
  rs1:    { kind: realserver, lan: [10.20.0.2, "2001:db8:20::2"] }
  rs2:    { kind: realserver, lan: [10.20.0.3, "2001:db8:20::3"] }

services:
  own:    { vip: 10.20.0.101, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  base:   { vip: 10.20.0.102, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }
  six:    { vip: "2001:db8:20::103", port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }

vrrp:
  # every master uses 00:00:5e:00:01:01 for the VIP and for adverts
  OWN:    { on: lan, id: 1, version: 3, advert: 200ms, priorities: { lb1: 100, lb2: 80 }, addresses: [own], vmac: true }
  # the VIP uses the virtual MAC address; adverts use the interface's address. See the README for why it does not preempt
  BASE:   { on: lan, id: 2, version: 3, advert: 200ms, priorities: { lb1: 100, lb2: 80 }, addresses: [base], vmac: xmit_base, preempt: false }
  # 00:00:5e:00:02:03
  SIX:    { on: lan, id: 3, version: 3, advert: 200ms, priorities: { lb1: 100, lb2: 80 }, addresses: [six], vmac: true, preempt: false }

scenario:
  - contract: own
  - contract: base
  - contract: six
  - fault: { inject: kill:lb1, service: own }
  # the switch sends each request to the director that last used the virtual MAC address
  - fault: { inject: partition:lb1+lb2, outage: partial }
