# yaml-language-server: $schema=../lab.schema.json
lab: checklist-keepalived
source: DPVS release checklist, keepalived
driver: dpvs

segments:
  lan: 10.0.0.0/24
  inside: 192.168.100.0/24

nodes:
  lb:
    kind: director
    lan: 10.0.0.1
    inside: 192.168.100.1
    interface_names: { lan: dpdk0.kni }
    keepalived: files/keepalived.conf
    files:
      /usr/local/bin/reconfigure: files/reconfigure.sh
      /usr/local/bin/log-event: files/log-event.sh
  client:
    kind: host
    lan: [10.0.0.48, 10.0.0.49]
    files:
      /usr/local/bin/count-servers: files/count-servers.sh
      /usr/local/bin/hold: files/hold.sh
      /usr/local/bin/show-syn-ack: files/show-syn-ack.sh
  rs1: { kind: host, lan: 10.0.0.21, serve: [80/tcp, 81/tcp, 80/udp], setup: files/real-server.sh }
  rs2: { kind: host, lan: 10.0.0.22, serve: [80/tcp, 81/tcp, 80/udp] }
  host1: { kind: host, inside: 192.168.100.2, routes: { default: 192.168.100.1 } }

vrrp:
  front: { on: lan, id: 51, priorities: { lb: 100 }, addresses: [10.0.0.100] }

# The steps test these with commands, because they change them.
untested:
  [
    address 10.0.0.101, address 10.0.0.102, address 10.0.0.110, snat snat1, udp 10.0.0.100:80, tcp 10.0.0.101:80,
    tcp 10.0.0.100:80, tcp 10.0.0.100:81, tcp 10.0.0.100:82, tcp 10.0.0.100:83, tcp 10.0.0.100:84,
    tcp 10.0.0.100:85, tcp 10.0.0.100:86, tcp 10.0.0.100:87, tcp 10.0.0.100:90, tcp 10.0.0.100:91,
  ]

scenario:
  # Direct routing and SNAT need the director's addresses in DPVS.
  - run: { on: lb, command: dpip route del 10.0.0.0/24 dev dpdk0 && dpip route del 192.168.100.0/24 dev dpdk1 }
  - run: { on: lb, command: dpip addr add 10.0.0.1/24 dev dpdk0 && dpip addr add 192.168.100.1/24 dev dpdk1 && dpip addr add 10.0.0.120/32 dev dpdk0 sapool }
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs1=3 rs2=3$', within: 10s }
    covers: [ka-vip-port, ka-three-kinds, ka-two-protocols]
  - run: { on: client, command: request -u -n 2 10.0.0.100 80 | grep -c rs2, matches: '^2$' }
    covers: ka-two-protocols
  - run: { on: client, command: 'count-servers 10.0.0.100:81', matches: '^rs1=6$', within: 5s }
    covers: ka-three-kinds
  - run: { on: host1, command: curl -s -m 1 10.0.0.22, matches: ': 10\.0\.0\.120:' }
    covers: ka-three-kinds
  - run: { on: client, command: 'count-servers 10.0.0.100:82 1 --interface 10.0.0.49; count-servers 10.0.0.100:82', matches: '^none\nrs1=6$' }
    covers: [ka-deny-group, ka-denied]
  - run: { on: lb, command: 'reconfigure ''s/^    10.0.0.49$/    10.0.0.48/''' }
    covers: ka-denied
  - run: { on: client, command: 'echo $(count-servers 10.0.0.100:82 6 --interface 10.0.0.49; count-servers 10.0.0.100:82)', matches: '^rs1=6 none$', within: 5s }
    covers: ka-denied
  - run: { on: client, command: 'curl -s -m 1 10.0.0.100:83', matches: ': 10\.0\.0\.210:' }
    covers: ka-lips
  - run: { on: lb, command: 'reconfigure ''s/10.0.0.210/10.0.0.211/''' }
    covers: ka-lips
  - run: { on: client, command: 'for i in 1 2 3 4; do curl -s -m 1 10.0.0.100:83; done | grep -c 10.0.0.211', matches: '^4$', within: 15s }
    covers: ka-lips
  - run: { on: client, command: 'count-servers 10.0.0.100:84', matches: '^rs1=3 rs2=3$', within: 5s }
    covers: ka-algo
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.100 84 /,/^}/s/lb_algo rr/lb_algo wrr/''' }
    covers: ka-algo
  - run: { on: client, command: 'count-servers 10.0.0.100:84', matches: '^rs1=2 rs2=4$', within: 5s }
    covers: ka-algo
  - run: { on: client, command: 'count-servers 10.0.0.100:85', matches: '^rs1=3 rs2=3$', within: 5s }
    covers: ka-weight
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.100 85 /,/^}/{ /10.0.0.21/,/}/s/weight 1/weight 5/ }''' }
    covers: ka-weight
  - run: { on: client, command: 'count-servers 10.0.0.100:85', matches: '^rs1=5 rs2=1$', within: 5s }
    covers: ka-weight
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.100 85 /,/^}/s/real_server 10.0.0.21 80/real_server 10.0.0.22 81/''' }
    covers: ka-reals
  - run: { on: client, command: 'for i in 1 2 3 4 5 6; do curl -s -m 1 10.0.0.100:85; done | grep -c 10.0.0.22:81', matches: '^5$', within: 5s }
    covers: ka-reals
  - run: { on: client, command: 'count-servers 10.0.0.100:86', matches: '^rs1=6$', within: 5s }
    covers: ka-protocol
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.100 86 /,/^}/s/protocol TCP/protocol UDP/''' }
    covers: ka-protocol
  - run: { on: client, command: 'echo $(request -u -t 300 10.0.0.100 86 | grep -c rs1; count-servers 10.0.0.100:86)', matches: '^1 none$', within: 5s }
    covers: ka-protocol
  - run: { on: client, command: curl -s -m 1 10.0.0.101, matches: ': 10\.0\.0\.200:' }
    covers: ka-kind
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.101 /,/^}/s/FNAT/DR/''' }
    covers: ka-kind
  - run: { on: client, command: curl -s -m 1 10.0.0.101, matches: ': 10\.0\.0\.48:.*\n.*asked at 10\.0\.0\.101', within: 5s }
    covers: ka-kind
  - run: { on: client, command: show-syn-ack 10.0.0.100 87, matches: 'win [1-9]' }
    covers: ka-synproxy
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.100 87 /,/^}/s/protocol TCP/&\n    syn_proxy/''' }
    covers: ka-synproxy
  - run: { on: client, command: show-syn-ack 10.0.0.100 87, matches: 'win 0,', within: 5s }
    covers: ka-synproxy
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.100 87 /,/^}/s/syn_proxy/establish_timeout 1/''' }
    covers: ka-establish
  - run: { on: client, command: hold 10.0.0.100 87 3, matches: '^responses=1$', within: 8s }
    covers: ka-establish
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.100 87 /,/^}/s/establish_timeout 1/establish_timeout 30/''' }
    covers: ka-establish
  - run: { on: client, command: hold 10.0.0.100 87 3, matches: '^responses=2$', within: 8s }
    covers: ka-establish
  - run: { on: client, command: 'count-servers 10.0.0.100:87', matches: '^rs1=3 rs2=3$', within: 5s }
    covers: ka-persistence
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.100 87 /,/^}/s/establish_timeout 30/persistence_timeout 30/''' }
    covers: ka-persistence
  - run: { on: client, command: 'count-servers 10.0.0.100:87', matches: '^rs.=6$', within: 5s }
    covers: ka-persistence
  - run: { on: lb, command: 'reconfigure ''/^virtual_server 10.0.0.100 87 /,/^}/s/persistence_timeout 30/persistence_timeout 50/''' }
    covers: ka-persistence
  - run: { on: lb, command: 'ipvsadm -ln -t 10.0.0.100:87', matches: persistent 50, within: 5s }
    covers: ka-persistence
  - run: { on: lb, command: 'reconfigure ''s/^virtual_server 10.0.0.100 87 /virtual_server 10.0.0.100 88 /''' }
    covers: ka-services
  - run: { on: client, command: 'echo $(count-servers 10.0.0.100:88; count-servers 10.0.0.100:87)', matches: '^rs.=6 none$', within: 5s }
    covers: ka-services
  - run: { on: client, command: ping -c1 -W1 10.0.0.102 }
    covers: ka-vips
  - run: { on: lb, command: 'reconfigure ''s/10.0.0.102$/10.0.0.103/''' }
    covers: ka-vips
  - run: { on: client, command: 'ping -c1 -W0.3 10.0.0.103 && ! ping -c1 -W0.3 10.0.0.102', within: 8s }
    covers: ka-vips
  - run: { on: client, command: ping -c1 -W1 10.0.0.110 }
    covers: ka-vips-excluded
  - run: { on: lb, command: 'reconfigure ''s/10.0.0.110$/10.0.0.111/''' }
    covers: ka-vips-excluded
  - run: { on: client, command: 'ping -c1 -W0.3 10.0.0.111 && ! ping -c1 -W0.3 10.0.0.110', within: 8s }
    covers: ka-vips-excluded
  # Port 90 needs two of two servers. Port 91 has three, gains its quorum at three and loses it below one.
  - run: { on: client, command: 'count-servers 10.0.0.100:90', matches: '^rs1=6$', within: 5s }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: lb, command: 'grep up /run/events | sort -u | paste -sd '' '' && truncate -s0 /run/events && touch /run/down1 /run/down2', matches: '^hysteresis-up quorum-up$' }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: client, command: 'count-servers 10.0.0.100:90', matches: '^rs2=6$', within: 5s }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: client, command: 'count-servers 10.0.0.100:91', matches: '^rs2=6$', within: 5s }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: lb, command: 'paste -sd '' '' /run/events', matches: '^quorum-down$', within: 2s }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: lb, command: touch /run/down3; cat /run/events, matches: hysteresis-down, within: 5s }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: lb, command: truncate -s0 /run/events && rm /run/down1 /run/down2 }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: client, command: 'count-servers 10.0.0.100:90', matches: '^rs1=6$', within: 5s }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: client, command: 'count-servers 10.0.0.100:91', matches: '^rs1=6$', within: 5s }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: lb, command: 'paste -sd '' '' /run/events', matches: '^quorum-up$', within: 2s }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: lb, command: rm -f /run/down3; cat /run/events, matches: hysteresis-up, within: 5s }
    covers: [ka-quorum, ka-quorum-hooks, ka-misc-check, ka-hysteresis]
  - run: { on: client, command: hold 10.0.0.100 80 8 > /tmp/held 2>&1 & }
    covers: [ka-omega, ka-restart]
  - run: { on: lb, command: ipvsadm -lnc | grep TCP_EST, within: 2s }
    covers: [ka-omega, ka-restart]
  - run: { on: lb, command: truncate -s0 /run/events && svc stop keepalived }
    probe: false
    covers: [ka-omega, ka-restart]
  - run: { on: lb, command: 'sort /run/events | paste -sd '' ''', matches: '^hysteresis-down quorum-down$', within: 3s }
    covers: ka-omega
  - run: { on: lb, command: svc start keepalived }
    covers: ka-restart
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs1=3 rs2=3$', within: 10s }
    covers: ka-restart
  - run: { on: client, command: cat /tmp/held, matches: '^responses=2$', within: 12s }
    covers: ka-restart
