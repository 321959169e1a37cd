# yaml-language-server: $schema=../../lab.schema.json
lab: cloud-floating-ip
source: "keepalived.conf(5), unicast_peer and notify_master: a floating address in a cloud"

segments:
  vpc: { subnet: 10.60.0.0/24, cloud: { delay: 2s } }

nodes:
  client: { kind: client, vpc: 10.60.0.48 }
  lb1: { kind: director, vpc: 10.60.0.11, keepalived: ./lb1.conf, haproxy: ./haproxy.cfg }
  lb2: { kind: director, vpc: 10.60.0.12, keepalived: ./lb2.conf, haproxy: ./haproxy.cfg }
  rs1: { kind: host, vpc: 10.60.0.21 }
  rs2: { kind: host, vpc: 10.60.0.22 }

scenario:
  - contract: VI
  - fault: kill:lb1
  - fault: kill:lb1/haproxy
  # lb2 takes the address. lb1 stays master throughout, so notify_master does not bring it back.
  - fault: partition:lb1+lb2
