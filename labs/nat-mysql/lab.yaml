# yaml-language-server: $schema=../../lab.schema.json
lab: nat-mysql
source: LVS practice, NAT mode

segments:
  wan: 172.17.0.0/16
  lan: 172.18.0.0/16

nodes:
  client:    { kind: client,     wan: 172.17.42.110 }
  director1: { kind: director,   wan: 172.17.42.111, lan: 172.18.42.111 }
  director2: { kind: director,   wan: 172.17.42.112, lan: 172.18.42.112 }
  rs2:       { kind: realserver, lan: 172.18.42.121, routes: { default: 172.18.42.200 }, serve: [22/tcp] }

services:
  db:
    vip: 172.17.42.200
    port: 3306
    mode: nat
    scheduler: rr
    app: mysql
    persistence: 50s
    reals: { rs2: 1 }
    health: { tcp: 3s, interval: 6s, port: 22, retry: 3, retry_delay: 3s }

vrrp:
  VI_1:
    on: wan
    id: 51
    advert: 1s
    password: "1111"
    sync: VG1
    priorities: { director1: 100, director2: 90 }
    addresses: [db]
  VI_GATEWAY:
    on: lan
    id: 52
    advert: 1s
    password: "1111"
    sync: VG1
    syncdaemon: true
    priorities: { director1: 150, director2: 140 }
    addresses: [172.18.42.200]

scenario:
  - contract: db
  # Compare with the documented output, using port numbers instead of names.
  - check:
      output:
        on: director1
        command: ipvsadm -l -n
        file: ipvsadm-l.txt
        rename: { mysql: "3306" }
  - run:
      on: client
      command: mariadb -h 172.17.42.200 -N -e 'select @@report_host, user()'
      title: a real MariaDB answers behind the VIP, and sees the client itself
      matches: rs2\slab@172\.17\.42\.110
  # the sync daemon replicates the master's connections to the backup, but not idle ones to a director that restarts
  - fault: { inject: 'kill:director1', flow: survives, failback: { flow: breaks } }
  # open connections may break: a packet that arrives between the table flush and VIP removal gets a reset
  - fault: stop:director1/keepalived
  - fault: { inject: 'cut:director1@wan', flow: survives }
  - fault: { inject: 'pause:director1', flow: survives }
