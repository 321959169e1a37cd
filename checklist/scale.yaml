# yaml-language-server: $schema=../lab.schema.json
lab: checklist-scale
source: DPVS release checklist, many services
driver: dpvs

segments:
  lan: 10.0.0.0/24

nodes:
  lb:
    kind: director
    lan: 10.0.0.1
    interface_names: { lan: dpdk0.kni }
    keepalived: files/scale.conf
    files:
      /usr/local/bin/print-services: files/print-services.sh
  client: { kind: host, lan: 10.0.0.48 }
  rs1: { kind: host, lan: 10.0.0.21, serve: [80/tcp] }

vrrp:
  front: { on: lan, id: 51, priorities: { lb: 100 }, addresses: [10.0.0.100] }

scenario:
  - run: { on: lb, command: print-services 1001 1200 >> /etc/keepalived/keepalived.conf && kill -s HUP $(cat /run/keepalived.pid) }
    covers: ka-200-services
    probe: false
  - run: { on: client, command: 'curl -s -m 1 --fail-early ''http://10.0.0.100:[1001-1200]'' | grep -c rs1', matches: '^200$', within: 30s }
    covers: ka-200-services
    probe: false
  - run: { on: rs1, command: svc stop nginx }
    covers: ka-200-services
    probe: false
  - run: { on: lb, command: ipvsadm -ln | grep -c FullNat || true, matches: '^0$', within: 30s }
    covers: ka-200-services
    probe: false
  - run: { on: rs1, command: svc start nginx }
    covers: ka-200-services
    probe: false
  - run: { on: client, command: 'curl -s -m 1 --fail-early ''http://10.0.0.100:[1001-1200]'' | grep -c rs1', matches: '^200$', within: 30s }
    covers: ka-200-services
    probe: false
  - run: { on: lb, command: svc stop keepalived }
    covers: ka-200-services
    probe: false
  - run: { on: lb, command: ipvsadm -ln | grep -c TCP || true, matches: '^0$', within: 30s }
    covers: ka-200-services
    probe: false
  - run: { on: lb, command: svc start keepalived }
    covers: ka-200-services
    probe: false
  - run: { on: client, command: 'curl -s -m 1 --fail-early ''http://10.0.0.100:[1001-1200]'' | grep -c rs1', matches: '^200$', within: 30s }
    covers: ka-200-services
    probe: false
  - run: { on: lb, command: print-services 1201 2000 >> /etc/keepalived/keepalived.conf && kill -s HUP $(cat /run/keepalived.pid) }
    covers: [ka-1000-services, services-1000]
    probe: false
  - run: { on: client, command: 'curl -s -m 1 --fail-early ''http://10.0.0.100:[1001-2000]'' | grep -c rs1', matches: '^1000$', within: 30s }
    covers: [ka-1000-services, services-1000]
    probe: false
  - run: { on: rs1, command: svc stop nginx }
    covers: ka-1000-services
    probe: false
  - run: { on: lb, command: ipvsadm -ln | grep -c FullNat || true, matches: '^0$', within: 30s }
    covers: ka-1000-services
    probe: false
  - run: { on: rs1, command: svc start nginx }
    covers: ka-1000-services
    probe: false
  - run: { on: client, command: 'curl -s -m 1 --fail-early ''http://10.0.0.100:[1001-2000]'' | grep -c rs1', matches: '^1000$', within: 30s }
    covers: ka-1000-services
    probe: false
  - run: { on: lb, command: svc stop keepalived }
    covers: ka-1000-services
    probe: false
  - run: { on: lb, command: ipvsadm -ln | grep -c TCP || true, matches: '^0$', within: 30s }
    covers: ka-1000-services
    probe: false
  - run: { on: lb, command: svc start keepalived }
    covers: ka-1000-services
    probe: false
  - run: { on: client, command: 'curl -s -m 1 --fail-early ''http://10.0.0.100:[1001-2000]'' | grep -c rs1', matches: '^1000$', within: 30s }
    covers: ka-1000-services
    probe: false
