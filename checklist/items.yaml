# The 142 items of the DPVS release checklist (test/release/checklist.md in its repository), with lvslab's IDs and DPVS's priorities.
# A scenario step claims an item with `covers: fnat-tcp-4to4`. `open` explains why no lab covers an item.
# test/support/checklist.ts generates docs/generated/dpvs-checklist.md from this file and the labs.
Devices:
  bond-0: { priority: 1, description: 'bond, mode 0' }
  bond-4: { priority: 1, description: 'bond, mode 4 (LACP)' }
  bond-others: { priority: 4, description: 'bond, modes 1, 2, 3, 5, 6', open: 'a lab has no bond in modes 2, 3, 5 and 6' }
  vlan: { priority: 1, description: 'VLAN' }
  bond-vlan: { priority: 1, description: 'VLAN on a bond' }
  gre: { priority: 1, description: 'GRE tunnel' }
  ipip: { priority: 3, description: 'IPIP tunnel' }
  bond-gre: { priority: 1, description: 'GRE tunnel over a bond' }
  bond-vlan-gre: { priority: 1, description: 'GRE tunnel over a VLAN on a bond' }
  kni: { priority: 1, description: 'KNI' }
  bond-kni: { priority: 1, description: 'KNI of a bond' }
  vlan-kni: { priority: 1, description: 'KNI of a VLAN' }
  bond-vlan-kni: { priority: 1, description: 'KNI of a VLAN on a bond' }
  kni-multicast-4: { priority: 2, description: 'multicast MAC addresses of KNI, IPv4' }
  kni-multicast-6: { priority: 2, description: 'multicast MAC addresses of KNI, IPv6' }
IPv4:
  addresses-4: { priority: 1, description: 'addresses added, listed, removed' }
  routes-4: { priority: 1, description: 'routes added, listed, removed' }
  neighbours-4: { priority: 1, description: 'neighbours added, listed, removed' }
  ping-4: { priority: 1, description: 'an address responds to pings' }
  sapool-4: { priority: 1, description: 'LIPs with their ports added, listed, removed' }
  ping-time-4: { priority: 3, description: 'ping latency and jitter', open: 'packet sockets are not representative of a real NIC' }
  forward-4: { priority: 4, description: 'forwarding between networks' }
  fragments-4: { priority: 4, description: 'fragment reassembly' }
  traceroute-4: { priority: 4, description: 'traceroute' }
IPv6:
  addresses-6: { priority: 1, description: 'addresses added, listed, removed' }
  routes-6: { priority: 1, description: 'routes added, listed, removed' }
  neighbours-6: { priority: 1, description: 'neighbours added, listed, removed' }
  ping-6: { priority: 1, description: 'an address responds to pings' }
  sapool-6: { priority: 2, description: 'LIPs with their ports added, listed, removed' }
  ping-time-6: { priority: 3, description: 'ping latency and jitter', open: 'packet sockets are not representative of a real NIC' }
  forward-6: { priority: 4, description: 'forwarding between networks' }
  switch-6: { priority: 3, description: 'IPv6 switched off and on' }
  traceroute-6: { priority: 4, description: 'traceroute' }
Forwarding:
  fnat-tcp-4to4: { priority: 1, description: 'Full-NAT, TCP, IPv4 to IPv4' }
  fnat-tcp-6to4: { priority: 1, description: 'Full-NAT, TCP, IPv6 to IPv4' }
  fnat-tcp-6to6: { priority: 2, description: 'Full-NAT, TCP, IPv6 to IPv6' }
  synproxy: { priority: 1, description: 'TCP through synproxy' }
  establish-timeout: { priority: 1, description: 'timeout of established TCP connections' }
  fnat-udp-4to4: { priority: 1, description: 'Full-NAT, UDP, IPv4 to IPv4' }
  fnat-udp-6to4: { priority: 2, description: 'Full-NAT, UDP, IPv6 to IPv4' }
  fnat-udp-6to6: { priority: 3, description: 'Full-NAT, UDP, IPv6 to IPv6' }
  persistence: { priority: 1, description: 'persistence' }
  quiescent-template: { priority: 3, description: 'persistence with expire_quiescent_template' }
  denied: { priority: 2, description: 'lists of denied clients' }
  defence-udp: { priority: 3, description: 'defence_udp_drop', open: 'no lab yet; the effect shows only on a KNI device' }
  defence-tcp: { priority: 3, description: 'defence_tcp_drop', open: 'no lab yet; the effect shows only on a KNI device' }
  snat-tcp-udp: { priority: 1, description: 'SNAT, TCP and UDP, IPv4' }
  snat-icmp: { priority: 1, description: 'SNAT, ICMP, IPv4, with redirection' }
  tun-4to4: { priority: 1, description: 'tunnelling, IPv4' }
  tun-6to6: { priority: 3, description: 'tunnelling, IPv6' }
  dr-4to4: { priority: 2, description: 'direct routing, IPv4' }
  dr-6to6: { priority: 3, description: 'direct routing, IPv6' }
  nat-4to4: { priority: 2, description: 'NAT, IPv4' }
  nat-6to6: { priority: 3, description: 'NAT, IPv6' }
  icmp-errors: { priority: 4, description: 'ICMP errors of connections are forwarded' }
  even-lips: { priority: 2, description: 'even use of LIPs and ports under load', open: 'needs more load than packet sockets carry' }
  even-workers: { priority: 2, description: 'even use of workers under load', open: 'needs more load than packet sockets carry' }
  four-modes: { priority: 3, description: 'Full-NAT, DR, tunnelling and SNAT in one instance' }
  services-200: { priority: 3, description: '200 services' }
  services-1000: { priority: 4, description: '1000 services' }
Schedulers:
  rr: { priority: 1, description: 'rr' }
  wrr: { priority: 1, description: 'wrr' }
  wlc: { priority: 1, description: 'wlc' }
  conhash: { priority: 2, description: 'conhash' }
TOA and UOA:
  toa-module: { priority: 1, description: 'TOA module loaded and unloaded in use', open: 'real servers read the option from packets; labs do not load DPVS kernel modules' }
  toa-4to4: { priority: 1, description: 'TOA, IPv4 to IPv4' }
  toa-6to4: { priority: 1, description: 'TOA, IPv6 to IPv4' }
  toa-6to6: { priority: 3, description: 'TOA, IPv6 to IPv6' }
  toa-versions: { priority: 2, description: 'TOA of older versions', open: 'real servers read the option from packets; labs do not load DPVS kernel modules' }
  uoa-module: { priority: 1, description: 'UOA module loaded and unloaded in use', open: 'real servers read the option from packets; labs do not load DPVS kernel modules' }
  uoa-4to4: { priority: 1, description: 'UOA, IPv4 to IPv4' }
  uoa-6to4: { priority: 2, description: 'UOA, IPv6 to IPv4' }
  uoa-6to6: { priority: 3, description: 'UOA, IPv6 to IPv6' }
  uoa-versions: { priority: 2, description: 'UOA of older versions', open: 'real servers read the option from packets; labs do not load DPVS kernel modules' }
dpip:
  link-show: { priority: 1, description: 'ports listed, with counters and details' }
  cpu-show: { priority: 1, description: 'workers listed, with counters and details' }
  counters-zero: { priority: 4, description: 'counters of ports and workers set to zero', open: 'dpip 1.10.2 has no command for it' }
  promisc: { priority: 2, description: 'promiscuous mode' }
  forward2kni: { priority: 3, description: 'forward2kni' }
  link-up-down: { priority: 2, description: 'a port up and down', open: 'packet sockets cannot set the state of a link' }
  dpip-addr-4: { priority: 1, description: 'IPv4 addresses and LIPs added, listed, removed' }
  dpip-addr-6: { priority: 1, description: 'IPv6 addresses and LIPs added, listed, removed' }
  addr-flush: { priority: 3, description: 'all addresses of a port removed' }
  dpip-route-4: { priority: 1, description: 'IPv4 routes to hosts, by gateways, to KNI, default' }
  dpip-route-6: { priority: 1, description: 'IPv6 routes to hosts, by gateways, to KNI, default' }
  route-flush: { priority: 2, description: 'all routes removed' }
  outwall: { priority: 3, description: 'routes of table outwall', open: 'DPVS 1.10.2 has no such table' }
  neigh-show: { priority: 1, description: 'neighbours listed' }
  neigh-static: { priority: 2, description: 'neighbours added and removed' }
  dpip-vlan: { priority: 1, description: 'VLANs added, listed, removed' }
  dpip-tunnel: { priority: 1, description: 'tunnels added, listed, removed' }
  stats-6: { priority: 3, description: 'counters of IPv6 packets' }
  qos: { priority: 4, description: 'rate limits added, listed, removed' }
ipvsadm:
  services: { priority: 1, description: 'Full-NAT, DR and tunnel services added, changed, listed, removed' }
  match-services: { priority: 1, description: 'SNAT match services added, changed, listed, removed' }
  stats: { priority: 1, description: 'counters listed and set to zero' }
  one-service: { priority: 2, description: 'one service listed, changed, removed' }
  one-laddr: { priority: 2, description: 'LIPs of one service listed, changed, removed' }
  synproxy-set: { priority: 2, description: 'synproxy set' }
  persistence-set: { priority: 2, description: 'persistence set' }
  schedulers-set: { priority: 2, description: 'every scheduler set and changed' }
  sessions: { priority: 2, description: 'all sessions listed' }
  one-session: { priority: 3, description: 'one session listed' }
  denied-set: { priority: 3, description: 'denied clients added, listed, removed' }
  clear: { priority: 3, description: 'all services removed' }
keepalived:
  ka-start-stop: { priority: 1, description: 'start and stop' }
  ka-reload: { priority: 1, description: 'reload applies changes' }
  ka-restart: { priority: 1, description: 'restart under traffic' }
  ka-services: { priority: 1, description: 'virtual_server added and removed' }
  ka-vip-port: { priority: 1, description: 'virtual_server VIP PORT' }
  ka-group: { priority: 1, description: 'virtual_server group' }
  ka-match: { priority: 1, description: 'virtual_server match (SNAT)' }
  ka-quorum: { priority: 1, description: 'quorum' }
  ka-quorum-hooks: { priority: 1, description: 'quorum_up and quorum_down' }
  ka-alpha: { priority: 1, description: 'alpha' }
  ka-omega: { priority: 1, description: 'omega' }
  ka-hysteresis: { priority: 1, description: 'hysteresis' }
  ka-algo: { priority: 1, description: 'lb_algo changed' }
  ka-kind: { priority: 1, description: 'lb_kind changed' }
  ka-protocol: { priority: 1, description: 'protocol changed' }
  ka-synproxy: { priority: 2, description: 'syn_proxy changed' }
  ka-persistence: { priority: 2, description: 'persistence timeout changed' }
  ka-establish: { priority: 2, description: 'establish_timeout changed' }
  ka-reals: { priority: 1, description: 'real_server added and removed' }
  ka-tcp-check: { priority: 1, description: 'TCP_CHECK' }
  ka-misc-check: { priority: 1, description: 'MISC_CHECK' }
  ka-weight: { priority: 1, description: 'weight changed' }
  ka-inhibit: { priority: 1, description: 'inhibit_on_failure' }
  ka-laddr-group: { priority: 1, description: 'local_address_group' }
  ka-deny-group: { priority: 1, description: 'deny_address_group' }
  ka-lips: { priority: 1, description: 'LIPs added and removed' }
  ka-denied: { priority: 2, description: 'denied clients added and removed' }
  ka-vrrp: { priority: 1, description: 'a VRRP instance fails over' }
  ka-vips: { priority: 1, description: 'virtual_ipaddress changed' }
  ka-vips-excluded: { priority: 2, description: 'virtual_ipaddress_excluded changed' }
  ka-sync-group: { priority: 2, description: 'vrrp_sync_group' }
  ka-three-kinds: { priority: 2, description: 'VIP PORT, group and match in one file' }
  ka-two-ports: { priority: 3, description: 'one VIP, several ports' }
  ka-two-protocols: { priority: 3, description: 'one VIP and port on TCP and UDP' }
  ka-200-services: { priority: 3, description: '200 services: start, stop, reload, restart, checks' }
  ka-200-vips: { priority: 3, description: '200 VIPs fail over' }
  ka-1000-services: { priority: 3, description: '1000 services: start, stop, reload, restart, checks' }
