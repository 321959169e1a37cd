# yaml-language-server: $schema=../../lab.schema.json
lab: snat-keepalived
source: DPVS tutorial, SNAT mode, by keepalived
driver: dpvs

segments:
  net: 203.0.113.0/24
  wan: 123.1.2.0/24
  lan: 192.168.100.0/24

nodes:
  www:   { kind: host,     net: 203.0.113.80, serve: [80/tcp, 80/udp], routes: { default: 203.0.113.1 } }
  gw:    { kind: switch,   net: 203.0.113.1, wan: 123.1.2.1 }
  lb:    { kind: director, wan: 123.1.2.3, lan: 192.168.100.1, routes: { default: 123.1.2.1 } }
  host1: { kind: host,     lan: 192.168.100.2, routes: { default: 192.168.100.1 } }
  host2: { kind: host,     lan: 192.168.100.3, routes: { default: 192.168.100.1 } }

snat:
  out1: &out
    from: 192.168.100.0/24
    to: 123.1.2.3
    out: wan
    protocols: [tcp, udp]
    inside: host1
    # healthy unless /run/aside exists
    health:
      misc: test ! -e /run/aside
      timeout: 10s
      interval: 3s
      retry: 0
    quorum:
      weight: 1
      up: dpip addr add {address}/24 dev dpdk0 sapool; echo up {protocol} >> /run/quorum
      down: dpip addr del {address}/24 dev dpdk0; echo down {protocol} >> /run/quorum
    alpha: true
    omega: true
  out2: { <<: *out, inside: host2 }
  # pings from the LAN to one network only
  pings: { <<: *out, protocols: [icmp], in: lan, destination: 203.0.113.0/24 }

scenario:
  - contract: out1
    covers: ka-match
  - contract: out2
  - contract: pings
  - run:
      on: host1
      command: ping -c1 -W1 123.1.2.1
      title: pings to another network than the rule’s are not translated
      exit_code: 1
      matches: 0 received
  - run:
      on: lb
      command: sort /run/quorum | paste -sd ' '
      title: the quorum is reached once for each protocol, with the first good check (alpha)
      matches: ^up icmp up tcp up udp$
      within: 5s
    covers: ka-alpha
  - run: { on: lb, command: touch /run/aside, title: the checks fail from now on }
  - run:
      on: lb
      command: sort /run/quorum | paste -sd ' '
      title: the quorum is lost for each protocol
      matches: ^down icmp down tcp down udp up icmp up tcp up udp$
      within: 5s
  - run:
      on: lb
      command: dpip addr show | grep -c 123.1.2.3; ipvsadm -ln | grep -c SNAT
      title: the hook has removed the WAN address, and no service has it any more
      matches: ^0\n0$
      exit_code: 1
  - run: { on: host1, command: curl -s -m 1 203.0.113.80, title: inside hosts cannot reach the outside, exit_code: 28 }
  - run: { on: lb, command: rm /run/aside /run/quorum, title: the checks succeed again }
  - run:
      on: lb
      command: sort /run/quorum | paste -sd ' '
      title: the quorum is reached again for each protocol
      matches: ^up icmp up tcp up udp$
      within: 5s
  - contract: out1
  - contract: pings
  - run: { on: lb, command: rm /run/quorum && svc stop keepalived, title: keepalived stops }
  - run:
      on: lb
      command: sort /run/quorum | paste -sd ' '
      title: the command for a lost quorum runs when keepalived stops (omega)
      matches: ^down icmp down tcp down udp$
      within: 5s
  - run:
      on: lb
      command: dpip addr show | grep -c 123.1.2.3; ipvsadm -ln | grep -c MATCH
      title: the WAN address and the services are gone
      matches: ^0\n0$
      exit_code: 1
  - run: { on: lb, command: rm /run/quorum && svc start keepalived, title: keepalived starts }
  - run:
      on: lb
      command: sort /run/quorum | paste -sd ' '
      title: the quorum is reached with the first good check
      matches: ^up icmp up tcp up udp$
      within: 5s
  - contract: out1
  - contract: pings
