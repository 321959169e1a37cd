# yaml-language-server: $schema=../lab.schema.json
lab: checklist-ipvsadm
source: DPVS release checklist, ipvsadm
driver: dpvs

segments:
  lan: 10.0.0.0/24
  inside: 192.168.100.0/24

nodes:
  lb: { kind: director, lan: none, inside: none, manual: true, kernel: host, dpvs_conf: files/options.conf }
  client:
    kind: host
    lan: [10.0.0.48, 10.0.0.49]
    files:
      /usr/local/bin/count-servers: files/count-servers.sh
      /usr/local/bin/hold: files/hold.sh
      /usr/local/bin/show-syn-ack: files/show-syn-ack.sh
  rs1:
    kind: host
    lan: 10.0.0.21
    serve: [80/tcp]
    devices: { ipip1: { ipip: { local: 10.0.0.21, remote: 10.0.0.1 } } }
    setup: files/real-server.sh
  rs2: { kind: host, lan: 10.0.0.22, serve: [80/tcp] }
  host1: { kind: host, inside: 192.168.100.2, routes: { default: 192.168.100.1 } }

scenario:
  - run: { on: lb, command: dpip addr add 10.0.0.1/24 dev dpdk0 && dpip addr add 192.168.100.1/24 dev dpdk1 }
  - run: { on: lb, command: for host in 100 101; do dpip addr add 10.0.0.$host/32 dev dpdk0; done }
  - run: { on: lb, command: for host in 120 121; do dpip addr add 10.0.0.$host/32 dev dpdk0 sapool; done }
  # A service in each mode
  - run: { on: lb, command: 'ipvsadm -A -t 10.0.0.100:80 -s rr && ipvsadm -P -t 10.0.0.100:80 -z 10.0.0.200 -F dpdk0' }
    covers: [services, one-service]
  - run: { on: lb, command: 'for host in 21 22; do ipvsadm -a -t 10.0.0.100:80 -r 10.0.0.$host:80 -b; done' }
    covers: [services, one-service]
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs1=3 rs2=3$', within: 3s }
    covers: [services, one-service]
  - run: { on: lb, command: 'ipvsadm -A -t 10.0.0.101:80 -s rr && ipvsadm -a -t 10.0.0.101:80 -r 10.0.0.21:80 -g && ipvsadm -ln -t 10.0.0.101:80 | grep -c -e Route -e FullNat', matches: '^1$' }
    covers: [services, one-service]
  - run: { on: client, command: curl -s -m 1 10.0.0.101, matches: ': 10\.0\.0\.48:.*\n.*rs1, asked at 10\.0\.0\.101' }
    covers: [services, one-service]
  - run: { on: lb, command: 'ipvsadm -e -t 10.0.0.101:80 -r 10.0.0.21:80 -i && ipvsadm -ln -t 10.0.0.101:80', matches: Tunnel }
    covers: [services, one-service]
  - run: { on: client, command: curl -s -m 1 10.0.0.101, matches: 'rs1, asked at 10\.0\.0\.101' }
    covers: [services, one-service]
  - run: { on: rs1, command: ip -s link show ipip1, matches: 'RX.*\n +[1-9]' }
    covers: [services, one-service]
  - run: { on: lb, command: 'ipvsadm -D -t 10.0.0.101:80 && ipvsadm -ln | grep -c TCP', matches: '^1$' }
    covers: [services, one-service]
  - run: { on: client, command: 'count-servers 10.0.0.101:80', matches: '^none$' }
    covers: [services, one-service]
  - run: { on: lb, command: 'ipvsadm -A -s rr -H proto=tcp,src-range=192.168.100.1-192.168.100.254,oif=dpdk0 && ipvsadm -a -H proto=tcp,src-range=192.168.100.1-192.168.100.254,oif=dpdk0 -r 10.0.0.120:0 -J && ipvsadm -ln', matches: 'MATCH tcp,from=192' }
    covers: match-services
  - run: { on: host1, command: curl -s -m 1 10.0.0.22, matches: ': 10\.0\.0\.120:' }
    covers: match-services
  - run: { on: lb, command: 'ipvsadm -a -H proto=tcp,src-range=192.168.100.1-192.168.100.254,oif=dpdk0 -r 10.0.0.121:0 -J && ipvsadm -e -H proto=tcp,src-range=192.168.100.1-192.168.100.254,oif=dpdk0 -r 10.0.0.120:0 -J -w 0' }
    covers: match-services
  - run: { on: host1, command: for i in 1 2; do curl -s -m 1 10.0.0.22; done | grep -c 10.0.0.121, matches: '^2$' }
    covers: match-services
  - run: { on: lb, command: 'ipvsadm -D -H proto=tcp,src-range=192.168.100.1-192.168.100.254,oif=dpdk0 && ! ipvsadm -ln | grep MATCH' }
    covers: match-services
  - run: { on: host1, command: '! curl -s -m 0.3 10.0.0.22' }
    covers: match-services
  - run: { on: lb, command: ipvsadm -Z && ipvsadm -ln --stats, matches: '10\.0\.0\.100:80 +0 +0' }
    covers: stats
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs1=3 rs2=3$' }
    covers: stats
  - run: { on: lb, command: ipvsadm -ln --stats, matches: '10\.0\.0\.100:80 +6 +[1-9]' }
    covers: stats
  - run: { on: client, command: curl -s -m 1 --local-port 20000 10.0.0.100, matches: I am rs }
    covers: [sessions, one-session]
  - run: { on: lb, command: ipvsadm -lnc, matches: '10\.0\.0\.48:20000 +10\.0\.0\.100:80 +10\.0\.0\.200' }
    covers: sessions
  - run: { on: lb, command: 'ipvsadm -lnc --sockpair tcp:10.0.0.48:20000:10.0.0.100:80 | grep -o ''10.0.0.48:[0-9]*'' | paste -s', matches: '^10\.0\.0\.48:20000$' }
    covers: one-session
  - run: { on: lb, command: 'ipvsadm -P -t 10.0.0.100:80 -z 10.0.0.201 -F dpdk0' }
    covers: one-laddr
  - run: { on: lb, command: 'ipvsadm -Q -t 10.0.0.100:80 -z 10.0.0.200 -F dpdk0; ipvsadm -G -t 10.0.0.100:80 | grep -o ''10.0.0.20.'' | paste -s', matches: '^10\.0\.0\.201$', within: 15s }
    covers: one-laddr
  - run: { on: client, command: curl -s -m 1 10.0.0.100, matches: ': 10\.0\.0\.201:' }
    covers: one-laddr
  - run: { on: lb, command: 'ipvsadm -e -t 10.0.0.100:80 -r 10.0.0.22:80 -b -w 2 && ipvsadm -E -t 10.0.0.100:80 -s wrr' }
    covers: schedulers-set
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs1=2 rs2=4$' }
    covers: schedulers-set
  - run: { on: lb, command: 'ipvsadm -E -t 10.0.0.100:80 -s fo' }
    covers: schedulers-set
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs2=6$' }
    covers: schedulers-set
  - run: { on: lb, command: 'ipvsadm -E -t 10.0.0.100:80 -s wlc' }
    covers: schedulers-set
  - run: { on: client, command: 'count-servers 10.0.0.100:80 60', matches: '^rs1=[12]\d rs2=[34]\d$' }
    covers: schedulers-set
  - run: { on: lb, command: 'ipvsadm -E -t 10.0.0.100:80 -s conhash' }
    covers: schedulers-set
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs.=6$' }
    covers: schedulers-set
  - run: { on: lb, command: 'ipvsadm -E -t 10.0.0.100:80 -s rr' }
    covers: schedulers-set
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs1=3 rs2=3$' }
    covers: schedulers-set
  - run: { on: lb, command: 'ipvsadm -E -t 10.0.0.100:80 -s mh' }
    covers: schedulers-set
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs.=6$' }
    covers: schedulers-set
  # Without close_client_window, synproxy's SYN-ACK has the window of the SYN.
  - run: { on: lb, command: 'ipvsadm -E -t 10.0.0.100:80 -s rr -j enable' }
    covers: synproxy-set
  - run: { on: client, command: ip route add 10.0.0.100 dev eth0 window 14600 && show-syn-ack 10.0.0.100 80, matches: 'win 14600, options \[mss 1452,sackOK,nop' }
    covers: synproxy-set
  - run: { on: lb, command: 'ipvsadm -E -t 10.0.0.100:80 -s rr -j disable' }
    covers: synproxy-set
  - run: { on: client, command: show-syn-ack 10.0.0.100 80, matches: 'win (?!14600)[1-9].*wscale' }
    covers: synproxy-set
  - run: { on: lb, command: 'ipvsadm -U -t 10.0.0.100:80 -k 10.0.0.49 && ipvsadm -B', matches: 10\.0\.0\.49 }
    covers: denied-set
  - run: { on: client, command: 'count-servers 10.0.0.100:80 1 --interface 10.0.0.49; count-servers 10.0.0.100:80', matches: '^none\nrs1=3 rs2=3$' }
    covers: denied-set
  - run: { on: lb, command: 'ipvsadm -V -t 10.0.0.100:80 -k 10.0.0.49 && ! ipvsadm -B | grep 10.0.0.49' }
    covers: denied-set
  - run: { on: client, command: 'count-servers 10.0.0.100:80 6 --interface 10.0.0.49', matches: '^rs1=3 rs2=3$' }
    covers: denied-set
  # A connection outlives the deletion of its real server.
  - run: { on: client, command: hold 10.0.0.100 80 3 > /tmp/held 2>&1 & }
    covers: services
  - run: { on: lb, command: ipvsadm -lnc | grep TCP_EST, within: 2s }
    covers: services
  - run: { on: lb, command: 'for host in 21 22; do ipvsadm -d -t 10.0.0.100:80 -r 10.0.0.$host:80; done' }
    covers: services
  - run: { on: client, command: cat /tmp/held, matches: '^responses=2$', within: 6s }
    covers: services
  - run: { on: lb, command: 'ipvsadm -E -t 10.0.0.100:80 -s rr -p 60 && ipvsadm -a -t 10.0.0.100:80 -r 10.0.0.21:80 -b' }
    covers: [persistence-set, quiescent-template]
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs1=6$' }
    covers: [persistence-set, quiescent-template]
  - run: { on: lb, command: 'ipvsadm -a -t 10.0.0.100:80 -r 10.0.0.22:80 -b' }
    covers: [persistence-set, quiescent-template]
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs1=6$' }
    covers: [persistence-set, quiescent-template]
  - run: { on: lb, command: 'ipvsadm -e -t 10.0.0.100:80 -r 10.0.0.21:80 -b -w 0' }
    covers: quiescent-template
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^rs2=6$' }
    covers: quiescent-template
  - run: { on: lb, command: 'service=''-u 10.0.0.100:53''; ipvsadm -A $service && ipvsadm -a $service -r 10.0.0.22:53 -b && ipvsadm -P $service -z 10.0.0.203 -F dpdk0' }
    covers: icmp-errors
  - run: { on: client, command: '! bash -c ''exec 3<> /dev/udp/10.0.0.100/53; echo >&3; read -t 1 <&3''', matches: Connection refused }
    covers: icmp-errors
  - run: { on: lb, command: 'ipvsadm -C && ! ipvsadm -ln | grep TCP' }
    covers: clear
  - run: { on: client, command: 'count-servers 10.0.0.100:80', matches: '^none$' }
    covers: clear
  - run: { on: lb, command: 'for port in $(seq 1001 1200); do service="-t 10.0.0.100:$port"; ipvsadm -A $service && ipvsadm -a $service -r 10.0.0.22:80 -b && ipvsadm -P $service -z 10.0.0.202 -F dpdk0 || exit; done' }
    covers: services-200
  - run: { on: client, command: 'curl -s -m 1 --fail-early ''http://10.0.0.100:[1001-1200]'' | grep -c rs2', matches: '^200$' }
    covers: services-200
