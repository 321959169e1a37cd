# The release checklist of DPVS (test/release/checklist.md in its repository, 142 items), each item with a name of ours
# and its priority there. A step of a lab that shows an item names it: `covers: fnat-tcp-4to4`. `open` says why no lab
# shows it. docs/dpvs-checklist.md is made of both: see test/support/checklist.ts.
Devices:
  bond-0: { priority: 1, shows: 'bond, mode 0' }
  bond-4: { priority: 1, shows: 'bond, mode 4 (LACP)' }
  bond-others: { priority: 4, shows: 'bond, modes 1, 2, 3, 5, 6', open: 'the tutorial names modes 0 and 4 only' }
  vlan: { priority: 1, shows: 'VLAN' }
  bond-vlan: { priority: 1, shows: 'VLAN on a bond' }
  gre: { priority: 1, shows: 'GRE tunnel' }
  ipip: { priority: 3, shows: 'IPIP tunnel' }
  bond-gre: { priority: 1, shows: 'GRE tunnel over a bond' }
  bond-vlan-gre: { priority: 1, shows: 'GRE tunnel over a VLAN on a bond' }
  kni: { priority: 1, shows: 'KNI' }
  bond-kni: { priority: 1, shows: 'KNI of a bond' }
  vlan-kni: { priority: 1, shows: 'KNI of a VLAN' }
  bond-vlan-kni: { priority: 1, shows: 'KNI of a VLAN on a bond' }
  kni-multicast-4: { priority: 2, shows: 'multicast MAC addresses of KNI, IPv4' }
  kni-multicast-6: { priority: 2, shows: 'multicast MAC addresses of KNI, IPv6' }
IPv4:
  addresses-4: { priority: 1, shows: 'addresses added, listed, removed' }
  routes-4: { priority: 1, shows: 'routes added, listed, removed' }
  neighbours-4: { priority: 1, shows: 'neighbours added, listed, removed' }
  ping-4: { priority: 1, shows: 'an address answers pings' }
  sapool-4: { priority: 1, shows: 'LIPs with their ports added, listed, removed' }
  ping-time-4: { priority: 3, shows: 'time and steadiness of pings', open: 'packet sockets tell nothing about a real card' }
  forward-4: { priority: 4, shows: 'forwarding between networks' }
  fragments-4: { priority: 4, shows: 'fragments are put together' }
  traceroute-4: { priority: 4, shows: 'traceroute' }
IPv6:
  addresses-6: { priority: 1, shows: 'addresses added, listed, removed' }
  routes-6: { priority: 1, shows: 'routes added, listed, removed' }
  neighbours-6: { priority: 1, shows: 'neighbours added, listed, removed' }
  ping-6: { priority: 1, shows: 'an address answers pings' }
  sapool-6: { priority: 2, shows: 'LIPs with their ports added, listed, removed' }
  ping-time-6: { priority: 3, shows: 'time and steadiness of pings', open: 'packet sockets tell nothing about a real card' }
  forward-6: { priority: 4, shows: 'forwarding between networks' }
  switch-6: { priority: 3, shows: 'IPv6 switched off and on' }
  traceroute-6: { priority: 4, shows: 'traceroute' }
Forwarding:
  fnat-tcp-4to4: { priority: 1, shows: 'Full-NAT, TCP, IPv4 to IPv4' }
  fnat-tcp-6to4: { priority: 1, shows: 'Full-NAT, TCP, IPv6 to IPv4' }
  fnat-tcp-6to6: { priority: 2, shows: 'Full-NAT, TCP, IPv6 to IPv6' }
  synproxy: { priority: 1, shows: 'TCP through synproxy' }
  establish-timeout: { priority: 1, shows: 'timeout of established TCP connections' }
  fnat-udp-4to4: { priority: 1, shows: 'Full-NAT, UDP, IPv4 to IPv4' }
  fnat-udp-6to4: { priority: 2, shows: 'Full-NAT, UDP, IPv6 to IPv4' }
  fnat-udp-6to6: { priority: 3, shows: 'Full-NAT, UDP, IPv6 to IPv6' }
  persistence: { priority: 1, shows: 'persistence' }
  quiescent-template: { priority: 3, shows: 'persistence with expire_quiescent_template' }
  denied: { priority: 2, shows: 'lists of denied clients' }
  defence-udp: { priority: 3, shows: 'defence_udp_drop' }
  defence-tcp: { priority: 3, shows: 'defence_tcp_drop' }
  snat-tcp-udp: { priority: 1, shows: 'SNAT, TCP and UDP, IPv4' }
  snat-icmp: { priority: 1, shows: 'SNAT, ICMP, IPv4, with redirection' }
  tun-4to4: { priority: 1, shows: 'tunnelling, IPv4' }
  tun-6to6: { priority: 3, shows: 'tunnelling, IPv6' }
  dr-4to4: { priority: 2, shows: 'direct routing, IPv4' }
  dr-6to6: { priority: 3, shows: 'direct routing, IPv6' }
  nat-4to4: { priority: 2, shows: 'NAT, IPv4' }
  nat-6to6: { priority: 3, shows: 'NAT, IPv6' }
  icmp-errors: { priority: 4, shows: 'ICMP errors of connections are forwarded' }
  even-lips: { priority: 2, shows: 'even use of LIPs and ports under load', open: 'needs more load than packet sockets carry' }
  even-workers: { priority: 2, shows: 'even use of workers under load', open: 'needs more load than packet sockets carry' }
  four-modes: { priority: 3, shows: 'Full-NAT, DR, tunnelling and SNAT in one instance' }
  services-200: { priority: 3, shows: '200 services' }
  services-1000: { priority: 4, shows: '1000 services' }
Schedulers:
  rr: { priority: 1, shows: 'rr' }
  wrr: { priority: 1, shows: 'wrr' }
  wlc: { priority: 1, shows: 'wlc' }
  conhash: { priority: 2, shows: 'conhash' }
TOA and UOA:
  toa-module: { priority: 1, shows: 'TOA module loaded and unloaded in use', open: 'real servers read the option from packets; a lab loads no module of DPVS' }
  toa-4to4: { priority: 1, shows: 'TOA, IPv4 to IPv4' }
  toa-6to4: { priority: 1, shows: 'TOA, IPv6 to IPv4' }
  toa-6to6: { priority: 3, shows: 'TOA, IPv6 to IPv6' }
  toa-versions: { priority: 2, shows: 'TOA of older versions', open: 'real servers read the option from packets; a lab loads no module of DPVS' }
  uoa-module: { priority: 1, shows: 'UOA module loaded and unloaded in use', open: 'real servers read the option from packets; a lab loads no module of DPVS' }
  uoa-4to4: { priority: 1, shows: 'UOA, IPv4 to IPv4' }
  uoa-6to4: { priority: 2, shows: 'UOA, IPv6 to IPv4', open: 'the driver sets `uoa_mode ipo`, an option of IPv4' }
  uoa-6to6: { priority: 3, shows: 'UOA, IPv6 to IPv6', open: 'the driver sets `uoa_mode ipo`, an option of IPv4' }
  uoa-versions: { priority: 2, shows: 'UOA of older versions', open: 'real servers read the option from packets; a lab loads no module of DPVS' }
dpip:
  link-show: { priority: 1, shows: 'ports listed, with counters and details' }
  cpu-show: { priority: 1, shows: 'workers listed, with counters and details' }
  counters-zero: { priority: 4, shows: 'counters of ports and workers set to zero', open: 'dpip 1.10.2 has no command for it' }
  promisc: { priority: 2, shows: 'promiscuous mode' }
  forward2kni: { priority: 3, shows: 'forward2kni', open: 'the lab file has no key for it' }
  link-up-down: { priority: 2, shows: 'a port up and down' }
  dpip-addr-4: { priority: 1, shows: 'IPv4 addresses and LIPs added, listed, removed' }
  dpip-addr-6: { priority: 1, shows: 'IPv6 addresses and LIPs added, listed, removed' }
  addr-flush: { priority: 3, shows: 'all addresses of a port removed' }
  dpip-route-4: { priority: 1, shows: 'IPv4 routes to hosts, by gateways, to KNI, default' }
  dpip-route-6: { priority: 1, shows: 'IPv6 routes to hosts, by gateways, to KNI, default' }
  route-flush: { priority: 2, shows: 'all routes removed' }
  outwall: { priority: 3, shows: 'routes of table outwall' }
  neigh-show: { priority: 1, shows: 'neighbours listed' }
  neigh-static: { priority: 2, shows: 'neighbours added and removed' }
  dpip-vlan: { priority: 1, shows: 'VLANs added, listed, removed' }
  dpip-tunnel: { priority: 1, shows: 'tunnels added, listed, removed' }
  stats-6: { priority: 3, shows: 'counters of IPv6 packets' }
  qos: { priority: 4, shows: 'rate limits added, listed, removed' }
ipvsadm:
  services: { priority: 1, shows: 'Full-NAT, DR and tunnel services added, changed, listed, removed' }
  match-services: { priority: 1, shows: 'SNAT match services added, changed, listed, removed' }
  stats: { priority: 1, shows: 'counters listed and set to zero' }
  one-service: { priority: 2, shows: 'one service listed, changed, removed' }
  one-laddr: { priority: 2, shows: 'LIPs of one service listed, changed, removed' }
  synproxy-set: { priority: 2, shows: 'synproxy set' }
  persistence-set: { priority: 2, shows: 'persistence set' }
  schedulers-set: { priority: 2, shows: 'every scheduler set and changed' }
  sessions: { priority: 2, shows: 'all sessions listed' }
  one-session: { priority: 3, shows: 'one session listed' }
  denied-set: { priority: 3, shows: 'denied clients added, listed, removed' }
  clear: { priority: 3, shows: 'all services removed' }
keepalived:
  ka-start-stop: { priority: 1, shows: 'start and stop' }
  ka-reload: { priority: 1, shows: 'reload takes over what has changed' }
  ka-restart: { priority: 1, shows: 'restart under traffic' }
  ka-services: { priority: 1, shows: 'virtual_server added and removed' }
  ka-vip-port: { priority: 1, shows: 'virtual_server VIP PORT' }
  ka-group: { priority: 1, shows: 'virtual_server group' }
  ka-match: { priority: 1, shows: 'virtual_server match (SNAT)' }
  ka-quorum: { priority: 1, shows: 'quorum' }
  ka-quorum-hooks: { priority: 1, shows: 'quorum_up and quorum_down' }
  ka-alpha: { priority: 1, shows: 'alpha' }
  ka-omega: { priority: 1, shows: 'omega' }
  ka-hysteresis: { priority: 1, shows: 'hysteresis' }
  ka-algo: { priority: 1, shows: 'lb_algo changed' }
  ka-kind: { priority: 1, shows: 'lb_kind changed' }
  ka-protocol: { priority: 1, shows: 'protocol changed' }
  ka-synproxy: { priority: 2, shows: 'syn_proxy changed' }
  ka-persistence: { priority: 2, shows: 'persistence timeout changed' }
  ka-establish: { priority: 2, shows: 'establish_timeout changed' }
  ka-reals: { priority: 1, shows: 'real_server added and removed' }
  ka-tcp-check: { priority: 1, shows: 'TCP_CHECK' }
  ka-misc-check: { priority: 1, shows: 'MISC_CHECK' }
  ka-weight: { priority: 1, shows: 'weight changed' }
  ka-inhibit: { priority: 1, shows: 'inhibit_on_failure' }
  ka-laddr-group: { priority: 1, shows: 'local_address_group' }
  ka-deny-group: { priority: 1, shows: 'deny_address_group' }
  ka-lips: { priority: 1, shows: 'LIPs added and removed' }
  ka-denied: { priority: 2, shows: 'denied clients added and removed' }
  ka-vrrp: { priority: 1, shows: 'a VRRP instance moves' }
  ka-vips: { priority: 1, shows: 'virtual_ipaddress changed' }
  ka-vips-excluded: { priority: 2, shows: 'virtual_ipaddress_excluded changed' }
  ka-sync-group: { priority: 2, shows: 'vrrp_sync_group' }
  ka-three-kinds: { priority: 2, shows: 'VIP PORT, group and match in one file' }
  ka-two-ports: { priority: 3, shows: 'one VIP, several ports' }
  ka-two-protocols: { priority: 3, shows: 'one VIP and port on TCP and UDP' }
  ka-200-services: { priority: 3, shows: '200 services: start, stop, reload, restart, checks' }
  ka-200-vips: { priority: 3, shows: '200 VIPs move' }
  ka-1000-services: { priority: 3, shows: '1000 services: start, stop, reload, restart, checks' }
