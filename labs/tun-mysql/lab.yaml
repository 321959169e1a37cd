# yaml-language-server: $schema=../../lab.schema.json
lab: tun-mysql
source: LVS practice, tunnel mode

segments:
  lan: 172.17.0.0/16

nodes:
  client:    { kind: client,   lan: 172.17.42.110 }
  director1: &director
    kind: director
    lan: 172.17.42.111
    sysctls: { net.ipv4.ip_forward: 1, net.ipv4.ip_nonlocal_bind: 1 }
  director2: { <<: *director, lan: 172.17.42.112 }
  rs1: &rs
    kind: realserver
    lan: 172.17.42.120
    sysctls:
      net.ipv4.conf.tunl0.arp_ignore: 1
      net.ipv4.conf.tunl0.arp_announce: 2
      net.ipv4.conf.all.rp_filter: 0
      net.ipv4.conf.default.rp_filter: 0
      net.ipv4.conf.lo.rp_filter: 0
      net.ipv4.conf.eth0.rp_filter: 0
      net.ipv4.conf.tunl0.rp_filter: 0
  rs2: { <<: *rs, lan: 172.17.42.121 }
  rs3: { <<: *rs, lan: 172.17.42.122 }

services:
  db:
    vip: 172.17.42.200
    port: 3306
    mode: tun
    scheduler: rr
    app: mysql
    persistence: 50s
    reals: { rs1: 1, rs2: 1, rs3: 1 }
    health: { tcp: 3s, interval: 6s, port: 3306, retry: 3, retry_delay: 3s }

vrrp:
  VI_1:
    on: lan
    id: 51
    advert: 1s
    # not in the document: without it, a director that was cut off may come back without gratuitous ARP
    refresh: 2s
    password: "1111"
    priorities: { director1: 100, director2: 90 }
    addresses: [db]

scenario:
  - contract: db
  # Compare with the documented output, using port numbers instead of names.
  - check:
      output:
        on: director1
        command: ipvsadm -l -n
        file: ipvsadm-l.txt
        rename: { mysql: "3306" }
        extra_lines: |
          TCP  172.17.42.200:3306 rr persistent 50
            -> 172.17.42.121:3306           Tunnel  1      0          0
            -> 172.17.42.122:3306           Tunnel  1      0          0
  - run:
      on: client
      command: for i in 1 2 3; do mariadb -h 172.17.42.200 -N -e 'select @@report_host'; done | sort -u | wc -l
      title: a client stays on one database
      matches: ^1$
  - fault: { inject: 'kill:director1', flow: breaks }
  - fault: stop:director1/keepalived
  - fault: cut:director1
  - fault: pause:director1
  - fault: partition:director1+director2
