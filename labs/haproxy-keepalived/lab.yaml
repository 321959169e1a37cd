# yaml-language-server: $schema=../../lab.schema.json
lab: haproxy-keepalived
source: "keepalived.conf(5), vrrp_script: VRRP in front of HAProxy"

segments:
  lan: 10.60.0.0/24

nodes:
  client: { kind: client, lan: 10.60.0.48 }
  lb1: &proxy
    kind: director
    lan: 10.60.0.11
    packages: [haproxy]
    files: { /etc/haproxy/haproxy.cfg: ./haproxy.cfg }
    programs:
      haproxy: { command: haproxy -W -db -p /run/haproxy.pid -f /etc/haproxy/haproxy.cfg, ready: tcp:80 }
  lb2: { <<: *proxy, lan: 10.60.0.12 }
  rs1: { kind: host, lan: 10.60.0.21, serve: [80/tcp] }
  rs2: { kind: host, lan: 10.60.0.22, serve: [80/tcp] }

vrrp:
  # healthy while the process exists
  BY_PROCESS:
    on: lan
    id: 60
    priorities: { lb1: 100, lb2: 90 }
    addresses: [10.60.0.100]
    track: [{ script: killall -0 haproxy }]
  # healthy while a request gets a response in time
  BY_REQUEST:
    on: lan
    id: 61
    priorities: { lb1: 100, lb2: 90 }
    addresses: [10.60.0.101]
    track: [{ script: "curl -fsS -m 1 -o /dev/null http://127.0.0.1/", interval: 2s }]

scenario:
  - contract: BY_PROCESS
  - contract: BY_REQUEST
  - run:
      on: client
      command: for i in 1 2 3 4 5 6; do curl -fsS http://10.60.0.100/ | grep -o 'rs.'; done | sort -u | xargs
      title: HAProxy balances requests over both servers
      matches: ^rs1 rs2$
  - fault:
      inject: kill:lb1/haproxy
      vip: 10.60.0.100
      outage: 4s
      during: [{ master: lb2 }]
      healed: [{ master: lb1 }]
  # killall -0 finds the hung process, so its VIP stays on lb1 and is down. The request times out, so its VIP moves.
  - fault:
      inject: hang:lb1/haproxy
      vip: 10.60.0.100
      outage: until-healed
      during:
        - { master: lb2, instance: BY_REQUEST }
        - { master: lb1, instance: BY_PROCESS, for: 2s }
        - run: { on: client, command: "curl -fsS -m 1 http://10.60.0.101/", within: 2s, title: the VIP that tracks a request responds }
      healed: [{ master: lb1 }]
  - fault: { inject: kill:lb1, vip: 10.60.0.100 }
  - run: { on: lb1, command: "pgrep -nx haproxy > /run/worker; (sleep 1; pkill -USR2 -F /run/haproxy.pid) > /dev/null 2>&1 &", title: HAProxy on lb1 reloads in a second }
  - run:
      on: client
      command: curl -fsS --fail-early -m 1 --rate 20/s -H Connection:close -o /dev/null 'http://10.60.0.100/[1-60]'
      title: every request succeeds during the reload
  - run: { on: lb1, command: "! pgrep -x haproxy | grep -xf /run/worker", within: 2s, title: a new worker serves the requests }
