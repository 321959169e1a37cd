# yaml-language-server: $schema=../../lab.schema.json
lab: firewalld
source: "firewalld.zone(5): keepalived and HAProxy behind firewalld"

segments:
  lan: 10.60.0.0/24

nodes:
  client: { kind: client, lan: 10.60.0.48 }
  lb1: &director
    kind: director
    lan: 10.60.0.11
    needs: [netfilter]
    packages: [firewalld, haproxy]
    files: { /etc/firewalld/zones/public.xml: ./public.xml, /etc/haproxy/haproxy.cfg: ./haproxy.cfg }
    setup: ./start-firewalld.sh
    programs:
      haproxy: { command: haproxy -W -db -f /etc/haproxy/haproxy.cfg, ready: tcp:80 }
    # a port that the zone does not open
    serve: [8080/tcp]
  lb2: { <<: *director, lan: 10.60.0.12 }
  rs1: { kind: host, lan: 10.60.0.21, serve: [80/tcp] }
  rs2: { kind: host, lan: 10.60.0.22, serve: [80/tcp] }

services:
  web: { vip: 10.60.0.100, port: 80 }

vrrp:
  VI: { on: lan, id: 60, priorities: { lb1: 100, lb2: 90 }, addresses: [web] }

scenario:
  - contract: web
  - fault: kill:lb1
  - run:
      on: client
      command: "! nc -vz -w 2 10.60.0.100 8080 2>&1"
      matches: No route to host
      title: firewalld rejects a port that the zone does not open
