# yaml-language-server: $schema=../lab.schema.json
lab: checklist-stack
source: DPVS release checklist, the IP stack and dpip
driver: dpvs

segments:
  wan: [10.0.0.0/24, "fd00:1::/64"]
  lan: [192.168.100.0/24, "fd00:2::/64"]
  far: [10.9.0.0/24, "fd00:9::/64"]

nodes:
  lb: { kind: director, wan: none, lan: none, manual: true, kernel: host, dpvs_conf: files/router.conf }
  client: { kind: host, wan: [10.0.0.48, "fd00:1::48"], routes: { default: 10.0.0.1, "::/0": "fd00:1::1" } }
  other:
    kind: host
    wan: [10.0.0.50, 10.0.0.51, "fd00:1::50", "fd00:1::51"]
    devices:
      vlan100: { vlan: 100, over: wan, address: 10.100.0.2/24 }
      gre1: { gre: { local: 10.0.0.50, remote: 10.0.0.1 }, address: 10.1.1.2/30 }
  gw: { kind: switch, wan: [10.0.0.254, "fd00:1::254"], far: [10.9.0.254, "fd00:9::254"] }
  remote: { kind: host, far: [10.9.0.2, "fd00:9::2"], routes: { default: 10.9.0.254, "::/0": "fd00:9::254" } }
  rs1:
    kind: host
    lan: [192.168.100.2, "fd00:2::2"]
    routes: { default: 192.168.100.1, "::/0": "fd00:2::1" }
    serve: [80/tcp]

scenario:
  # IPv4 addresses
  - run: { on: client, command: '! ping -c1 -W0.3 10.0.0.1' }
    covers: [addresses-4, dpip-addr-4, ping-4]
  - run: { on: lb, command: dpip addr add 10.0.0.1/24 dev dpdk0 && dpip addr add 10.0.0.2/32 dev dpdk0 && dpip addr show, matches: 10\.0\.0\.2/32 }
    covers: [addresses-4, dpip-addr-4, ping-4]
  - run: { on: client, command: ping -c1 -W1 10.0.0.1 && ping -c1 -W1 10.0.0.2, within: 5s }
    covers: [addresses-4, dpip-addr-4, ping-4]
  - run: { on: lb, command: 'dpip addr del 10.0.0.2/32 dev dpdk0 && ! dpip addr show | grep 10.0.0.2/' }
    covers: [addresses-4, dpip-addr-4, ping-4]
  - run: { on: client, command: '! ping -c1 -W0.3 10.0.0.2' }
    covers: [addresses-4, dpip-addr-4, ping-4]
  # IPv4 neighbours. dpip returns before the workers have applied a change (neigh_sync_core in neigh.c).
  - run: { on: lb, command: dpip neigh show, matches: 10\.0\.0\.48 +mac }
    covers: [neighbours-4, neigh-show]
  - run: { on: other, command: ping -c1 -W1 -I 10.0.0.51 10.0.0.1 }
    covers: [neighbours-4, neigh-static]
  - run: { on: lb, command: 'dpip neigh add 10.0.0.51 lladdr 02:00:00:00:00:01 dev dpdk0' }
    covers: [neighbours-4, neigh-static]
  - run: { on: lb, command: 'dpip neigh show', matches: '10\.0\.0\.51 .*02:00:00:00:00:01', within: 3s }
    covers: [neighbours-4, neigh-static]
  - run: { on: other, command: '! ping -c1 -W0.3 -I 10.0.0.51 10.0.0.1' }
    covers: [neighbours-4, neigh-static]
  - run: { on: lb, command: 'dpip neigh del 10.0.0.51 lladdr 02:00:00:00:00:01 dev dpdk0' }
    covers: [neighbours-4, neigh-static]
  - run: { on: lb, command: '! dpip neigh show | grep 02:00:00:00:00:01', within: 3s }
    covers: [neighbours-4, neigh-static]
  - run: { on: other, command: ping -c1 -W1 -I 10.0.0.51 10.0.0.1, within: 5s }
    covers: [neighbours-4, neigh-static]
  # IPv4 routes to a host, to a network and by default
  - run: { on: remote, command: '! ping -c1 -W0.3 10.0.0.1' }
    covers: [routes-4, dpip-route-4]
  - run: { on: lb, command: dpip route add 10.9.0.2/32 via 10.0.0.254 dev dpdk0 && dpip route show, matches: via 10\.0\.0\.254 }
    covers: [routes-4, dpip-route-4]
  - run: { on: remote, command: ping -c1 -W1 10.0.0.1, within: 3s }
    covers: [routes-4, dpip-route-4]
  - run: { on: lb, command: 'dpip route del 10.9.0.2/32 via 10.0.0.254 dev dpdk0 && ! dpip route show | grep ''via 10.0.0.254''' }
    covers: [routes-4, dpip-route-4]
  - run: { on: remote, command: '! ping -c1 -W0.3 10.0.0.1' }
    covers: [routes-4, dpip-route-4]
  - run: { on: lb, command: dpip route add 10.9.0.0/24 via 10.0.0.254 dev dpdk0 && dpip route show, matches: via 10\.0\.0\.254 }
    covers: [routes-4, dpip-route-4]
  - run: { on: remote, command: ping -c1 -W1 10.0.0.1, within: 3s }
    covers: [routes-4, dpip-route-4]
  - run: { on: lb, command: 'dpip route del 10.9.0.0/24 via 10.0.0.254 dev dpdk0 && ! dpip route show | grep ''via 10.0.0.254''' }
    covers: [routes-4, dpip-route-4]
  - run: { on: remote, command: '! ping -c1 -W0.3 10.0.0.1' }
    covers: [routes-4, dpip-route-4]
  - run: { on: lb, command: dpip route add default via 10.0.0.254 dev dpdk0 && dpip route show, matches: via 10\.0\.0\.254 }
    covers: [routes-4, dpip-route-4]
  - run: { on: remote, command: ping -c1 -W1 10.0.0.1, within: 3s }
    covers: [routes-4, dpip-route-4]
  - run: { on: lb, command: 'dpip route del default via 10.0.0.254 dev dpdk0 && ! dpip route show | grep ''via 10.0.0.254''' }
    covers: [routes-4, dpip-route-4]
  - run: { on: remote, command: '! ping -c1 -W0.3 10.0.0.1' }
    covers: [routes-4, dpip-route-4]
  # IPv4 forwarding
  - run: { on: lb, command: dpip addr add 192.168.100.1/24 dev dpdk1 }
    covers: forward-4
  - run: { on: client, command: 'curl -s -m 1 http://192.168.100.2:80/', matches: 10\.0\.0\.48, within: 5s }
    covers: forward-4
  - run: { on: client, command: '! ping -c1 -W1 -t1 192.168.100.2', matches: From 10\.0\.0\.1 .*exceeded }
    covers: traceroute-4
  # An IPv4 LIP and its port pool
  - run: { on: lb, command: 'service=''-t 10.0.0.1:80''; ipvsadm -A $service -s rr && ipvsadm -a $service -r 192.168.100.2:80 -b && ipvsadm -P $service -z 192.168.100.200 -F dpdk1' }
    covers: [sapool-4, dpip-addr-4]
  - run: { on: client, command: 'curl -s -m 1 http://10.0.0.1:80/', matches: 192\.168\.100\.200, within: 5s }
    covers: [sapool-4, dpip-addr-4]
  - run: { on: lb, command: dpip -s addr show dev dpdk1, matches: '192\.168\.100\.200/32.*\n.*sa_used [1-9]' }
    covers: [sapool-4, dpip-addr-4]
  - run: { on: lb, command: 'ipvsadm -Q -t 10.0.0.1:80 -z 192.168.100.200 -F dpdk1 && ! ipvsadm -G | grep 192.168.100.200', within: 15s }
    covers: [sapool-4, dpip-addr-4]
  - run: { on: client, command: '! curl -s -m 0.3 http://10.0.0.1:80/' }
    covers: [sapool-4, dpip-addr-4]
  # IPv6 addresses
  - run: { on: client, command: '! ping -c1 -W0.3 fd00:1::1' }
    covers: [addresses-6, dpip-addr-6, ping-6]
  - run: { on: lb, command: 'dpip -6 addr add fd00:1::1/64 dev dpdk0 && dpip -6 addr add fd00:1::2/128 dev dpdk0 && dpip -6 addr show', matches: 'fd00:1::2/128' }
    covers: [addresses-6, dpip-addr-6, ping-6]
  - run: { on: client, command: 'ping -c1 -W1 fd00:1::1 && ping -c1 -W1 fd00:1::2', within: 5s }
    covers: [addresses-6, dpip-addr-6, ping-6]
  - run: { on: lb, command: 'dpip -6 addr del fd00:1::2/128 dev dpdk0 && ! dpip -6 addr show | grep fd00:1::2/' }
    covers: [addresses-6, dpip-addr-6, ping-6]
  - run: { on: client, command: '! ping -c1 -W0.3 fd00:1::2' }
    covers: [addresses-6, dpip-addr-6, ping-6]
  # IPv6 neighbours
  - run: { on: lb, command: dpip neigh show, matches: 'fd00:1::48 +mac' }
    covers: [neighbours-6, neigh-show]
  - run: { on: other, command: 'ping -c1 -W1 -I fd00:1::51 fd00:1::1' }
    covers: [neighbours-6, neigh-static]
  - run: { on: lb, command: 'dpip neigh add fd00:1::51 lladdr 02:00:00:00:00:01 dev dpdk0' }
    covers: [neighbours-6, neigh-static]
  - run: { on: lb, command: 'dpip neigh show', matches: 'fd00:1::51 .*02:00:00:00:00:01', within: 3s }
    covers: [neighbours-6, neigh-static]
  - run: { on: other, command: '! ping -c1 -W0.3 -I fd00:1::51 fd00:1::1' }
    covers: [neighbours-6, neigh-static]
  - run: { on: lb, command: 'dpip neigh del fd00:1::51 lladdr 02:00:00:00:00:01 dev dpdk0' }
    covers: [neighbours-6, neigh-static]
  - run: { on: lb, command: '! dpip neigh show | grep 02:00:00:00:00:01', within: 3s }
    covers: [neighbours-6, neigh-static]
  - run: { on: other, command: 'ping -c1 -W1 -I fd00:1::51 fd00:1::1', within: 5s }
    covers: [neighbours-6, neigh-static]
  # IPv6 routes to a host, to a network and by default
  - run: { on: remote, command: '! ping -c1 -W0.3 fd00:1::1' }
    covers: [routes-6, dpip-route-6]
  - run: { on: lb, command: 'dpip -6 route add fd00:9::2/128 via fd00:1::254 dev dpdk0 && dpip -6 route show', matches: 'via fd00:1::254' }
    covers: [routes-6, dpip-route-6]
  - run: { on: remote, command: 'ping -c1 -W1 fd00:1::1', within: 3s }
    covers: [routes-6, dpip-route-6]
  - run: { on: lb, command: 'dpip -6 route del fd00:9::2/128 via fd00:1::254 dev dpdk0 && ! dpip -6 route show | grep ''via fd00:1::254''' }
    covers: [routes-6, dpip-route-6]
  - run: { on: remote, command: '! ping -c1 -W0.3 fd00:1::1' }
    covers: [routes-6, dpip-route-6]
  - run: { on: lb, command: 'dpip -6 route add fd00:9::/64 via fd00:1::254 dev dpdk0 && dpip -6 route show', matches: 'via fd00:1::254' }
    covers: [routes-6, dpip-route-6]
  - run: { on: remote, command: 'ping -c1 -W1 fd00:1::1', within: 3s }
    covers: [routes-6, dpip-route-6]
  - run: { on: lb, command: 'dpip -6 route del fd00:9::/64 via fd00:1::254 dev dpdk0 && ! dpip -6 route show | grep ''via fd00:1::254''' }
    covers: [routes-6, dpip-route-6]
  - run: { on: remote, command: '! ping -c1 -W0.3 fd00:1::1' }
    covers: [routes-6, dpip-route-6]
  - run: { on: lb, command: 'dpip -6 route add default via fd00:1::254 dev dpdk0 && dpip -6 route show', matches: 'via fd00:1::254' }
    covers: [routes-6, dpip-route-6]
  - run: { on: remote, command: 'ping -c1 -W1 fd00:1::1', within: 3s }
    covers: [routes-6, dpip-route-6]
  - run: { on: lb, command: 'dpip -6 route del default via fd00:1::254 dev dpdk0 && ! dpip -6 route show | grep ''via fd00:1::254''' }
    covers: [routes-6, dpip-route-6]
  - run: { on: remote, command: '! ping -c1 -W0.3 fd00:1::1' }
    covers: [routes-6, dpip-route-6]
  # IPv6 forwarding
  - run: { on: lb, command: 'dpip -6 addr add fd00:2::1/64 dev dpdk1' }
    covers: forward-6
  - run: { on: client, command: 'curl -s -m 1 http://[fd00:2::2]:80/', matches: 'fd00:1::48', within: 5s }
    covers: forward-6
  - run: { on: client, command: '! ping -c1 -W1 -t1 fd00:2::2', matches: 'From fd00:1::1 .*exceeded' }
    covers: traceroute-6
  # An IPv6 LIP and its port pool
  - run: { on: lb, command: 'service=''-t [fd00:1::1]:80''; ipvsadm -A $service -s rr && ipvsadm -a $service -r [fd00:2::2]:80 -b && ipvsadm -P $service -z fd00:2::200 -F dpdk1' }
    covers: [sapool-6, dpip-addr-6]
  - run: { on: client, command: 'curl -s -m 1 http://[fd00:1::1]:80/', matches: 'fd00:2::200', within: 5s }
    covers: [sapool-6, dpip-addr-6]
  - run: { on: lb, command: dpip -s -6 addr show dev dpdk1, matches: 'fd00:2::200/128.*\n.*sa_used [1-9]' }
    covers: [sapool-6, dpip-addr-6]
  - run: { on: lb, command: 'ipvsadm -Q -t [fd00:1::1]:80 -z fd00:2::200 -F dpdk1 && ! ipvsadm -G | grep fd00:2::200', within: 15s }
    covers: [sapool-6, dpip-addr-6]
  - run: { on: client, command: '! curl -s -m 0.3 http://[fd00:1::1]:80/' }
    covers: [sapool-6, dpip-addr-6]
  # Counters and details
  - run: { on: lb, command: dpip -s -v link show dpdk0, matches: 'dpdk0: socket[\s\S]* UP [\s\S]*ipackets.*\n +[1-9]\d* +[1-9][\s\S]*max_rx_queues' }
    covers: link-show
  - run: { on: lb, command: dpip -s -v link show cpu1, matches: 'queues +dpdk0[\s\S]*ipackets.*\n +[1-9]' }
    covers: cpu-show
  - run: { on: lb, command: dpip ipv6 show, matches: 'InReceives: +[1-9]' }
    covers: stats-6
  - run: { on: client, command: ping -c1 -W1 -s 2000 10.0.0.1 }
    covers: fragments-4
  # Port settings
  - run: { on: lb, command: 'dpip link set dpdk0 promisc off && ! dpip link show dpdk0 | grep promisc && ! ip link show eth0 | grep PROMISC' }
    covers: promisc
  - run: { on: lb, command: dpip link set dpdk0 promisc on && dpip link show dpdk0 | grep promisc && ip link show eth0 | grep PROMISC }
    covers: promisc
  # Virtual devices
  - run: { on: lb, command: dpip vlan add dpdk0.100 link dpdk0 id 100 && dpip addr add 10.100.0.1/24 dev dpdk0.100 && dpip vlan show link dpdk0, matches: id 100 }
    covers: dpip-vlan
  - run: { on: other, command: ping -c1 -W1 10.100.0.1, within: 3s }
    covers: dpip-vlan
  - run: { on: lb, command: 'dpip addr del 10.100.0.1/24 dev dpdk0.100 && dpip vlan del dpdk0.100 && ! dpip vlan show link dpdk0 | grep ''id 100''' }
    covers: dpip-vlan
  - run: { on: other, command: '! ping -c1 -W0.3 10.100.0.1' }
    covers: dpip-vlan
  - run: { on: lb, command: dpip tunnel add mode gre gre1 local 10.0.0.1 remote 10.0.0.50 && dpip addr add 10.1.1.1/30 dev gre1 && dpip tunnel show, matches: gre1.*10\.0\.0\.50 }
    covers: dpip-tunnel
  - run: { on: other, command: ping -c1 -W1 10.1.1.1, within: 3s }
    covers: dpip-tunnel
  - run: { on: lb, command: 'dpip addr del 10.1.1.1/30 dev gre1 && dpip tunnel del gre1 && ! dpip tunnel show | grep gre1' }
    covers: dpip-tunnel
  - run: { on: other, command: '! ping -c1 -W0.3 10.1.1.1' }
    covers: dpip-tunnel
  # A rate limit of 10 kB/s, with room for one large packet
  - run: { on: lb, command: dpip link set dpdk0 tc-egress on && dpip qsch add dev dpdk0 root tbf rate 80k burst 1500 limit 1500 && dpip qsch show dev dpdk0, matches: tbf }
    covers: qos
  - run: { on: client, command: ping -q -c20 -l20 -s1200 -W1 10.0.0.1, matches: '20 packets transmitted, [1-9] received' }
    covers: qos
  - run: { on: lb, command: dpip qsch del dev dpdk0 root && dpip link set dpdk0 tc-egress off }
    covers: qos
  - run: { on: client, command: ping -q -c20 -l20 -s1200 -W1 10.0.0.1, matches: 20 received }
    covers: qos
  - run: { on: lb, command: 'sed -i ''/^ipv6_defs/a disable on'' /etc/dpvs.conf && kill -s HUP $(cat /run/dpvs.pid)' }
    covers: switch-6
  - run: { on: client, command: '! ping -c1 -W0.3 fd00:1::1 && ping -c1 -W1 10.0.0.1', within: 5s }
    covers: switch-6
  - run: { on: lb, command: 'sed -i ''s/^disable on/disable off/'' /etc/dpvs.conf && kill -s HUP $(cat /run/dpvs.pid)' }
    covers: switch-6
  - run: { on: client, command: 'ping -c1 -W1 fd00:1::1', within: 5s }
    covers: switch-6
  # Flushing
  - run: { on: lb, command: 'dpip route add default via 10.0.0.254 dev dpdk0 && dpip -6 route add default via fd00:1::254 dev dpdk0' }
    covers: route-flush
  - run: { on: remote, command: 'ping -c1 -W1 10.0.0.1 && ping -c1 -W1 fd00:1::1', within: 3s }
    covers: route-flush
  - run: { on: lb, command: dpip route flush dev dpdk0 && dpip -6 route flush dev dpdk0 }
    covers: route-flush
  - run: { on: remote, command: '! ping -c1 -W0.3 10.0.0.1 && ! ping -c1 -W0.3 fd00:1::1' }
    covers: route-flush
  - run: { on: lb, command: 'dpip addr flush dev dpdk1 && ! dpip addr show dev dpdk1 | grep -e 192.168.100.1/ -e fd00:2::1/' }
    covers: addr-flush
  - run: { on: rs1, command: '! ping -c1 -W0.3 192.168.100.1 && ! ping -c1 -W0.3 fd00:2::1' }
    covers: addr-flush
