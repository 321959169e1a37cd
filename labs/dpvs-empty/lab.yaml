# yaml-language-server: $schema=../../lab.schema.json
lab: dpvs-empty
source: DPVS tutorial, simple Full-NAT, with a director that you configure yourself
driver: dpvs

segments:
  lan: 192.168.100.0/24
  wan: 10.0.0.0/16

nodes:
  client: { kind: client,   wan: 10.0.0.48 }
  lb:     { kind: director, lan: none, wan: none, manual: true }
  rs1:    { kind: host,     lan: 192.168.100.2, serve: [80/tcp] }
  rs2:    { kind: host,     lan: 192.168.100.3, serve: [80/tcp] }

scenario:
  - run: { on: lb, command: "! ./ipvsadm -ln | grep TCP", title: the director starts without services }
  - run:
      on: lb
      title: the director is configured by hand
      command: |
        set -e
        ./dpip addr add 10.0.0.100/32 dev dpdk1
        ./dpip route add 10.0.0.0/16 dev dpdk1
        ./dpip route add 192.168.100.0/24 dev dpdk0
        ./ipvsadm -A -t 10.0.0.100:80 -s rr
        for host in 2 3; do ./ipvsadm -a -t 10.0.0.100:80 -r 192.168.100.$host:80 -b; done
        ./ipvsadm -P -t 10.0.0.100:80 -z 192.168.100.200 -F dpdk0
  - run:
      on: client
      command: for i in 1 2; do curl -s -m 2 10.0.0.100; done | sort | tr '\n' ' '
      title: both real servers respond, and see the LIP
      matches: I am rs1.*I am rs2.*192\.168\.100\.200
  - run: { on: lb, command: systemctl restart dpvs, title: a restart empties the director again }
