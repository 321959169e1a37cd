# yaml-language-server: $schema=../lab.schema.json
lab: checklist-failover
source: DPVS release checklist, VRRP
driver: dpvs

segments:
  wan: 10.0.0.0/16
  lan: 192.168.100.0/24

nodes:
  client: { kind: client, wan: 10.0.0.48 }
  lb1: { kind: director, wan: 10.0.0.1, lan: 192.168.100.1, lips: [192.168.100.200] }
  lb2: { kind: director, wan: 10.0.0.2, lan: 192.168.100.2, lips: [192.168.100.201] }
  rs1: { kind: realserver, lan: 192.168.100.21 }

services:
  web: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs1: 1 } }

vrrp:
  front: { on: wan, id: 51, priorities: { lb1: 100, lb2: 90 }, addresses: [web], sync: both }
  back: { on: lan, id: 52, priorities: { lb1: 100, lb2: 90 }, addresses: [192.168.100.254], sync: both }

scenario:
  - contract: web
  - fault: { inject: cut:lb1@lan, during: [{ master: lb2, instance: front }] }
    covers: ka-sync-group
  - run: { on: lb1, command: 'seq -f 10.0.1.%g 200 | sed -i ''/^ *10.0.0.100$/r /dev/stdin'' /etc/keepalived/keepalived.conf && kill -s HUP $(cat /run/keepalived.pid)' }
    covers: ka-200-vips
    probe: false
  - run: { on: lb2, command: 'seq -f 10.0.1.%g 200 | sed -i ''/^ *10.0.0.100$/r /dev/stdin'' /etc/keepalived/keepalived.conf && kill -s HUP $(cat /run/keepalived.pid)' }
    covers: ka-200-vips
    probe: false
  - run: { on: lb1, command: 'dpip addr show | grep -c '' 10.0.1.''', matches: '^200$', within: 15s }
    covers: ka-200-vips
    probe: false
  - run: { on: client, command: 'seq -f 10.0.1.%g 200 | while read vip; do ping -c1 -W1 $vip > /dev/null || exit; done', within: 10s }
    covers: ka-200-vips
    probe: false
  - run: { on: lb1, command: 'svc stop keepalived && ! dpip addr show | grep '' 10.0.1.''' }
    covers: ka-200-vips
    probe: false
  - run: { on: lb2, command: 'dpip addr show | grep -c '' 10.0.1.''', matches: '^200$', within: 15s }
    covers: ka-200-vips
    probe: false
  - run: { on: client, command: 'seq -f 10.0.1.%g 200 | while read vip; do ping -c1 -W1 $vip > /dev/null || exit; done', within: 10s }
    covers: ka-200-vips
    probe: false
