import { describe } from 'vitest';
import { setUpLabSuite } from '../../support/docker.ts';
import { defineNegativeTests, type NegativeTest } from '../../support/negative.ts';

/** Returns a setup script line that edits ospfd.conf before the daemon starts. */
const editOspfdConf = (expression: string) => `sed -i '${expression}' /etc/frr/ospfd.conf`;

/** Directors that reject each other's adverts have both become master by the time the second contract runs. */
const CONTRACT_TWICE = [{ contract: 'web' }, { contract: 'web' }];

/**
 * The directors in dr-ospf that take over connections from lb1. At least a third of the 64 connections move, to any of
 * them (the switch orders routes by when they came up), and two thirds of those break. The chance that none breaks is
 * (7/9)^64, or 1 in 10 million.
 */
const REMAINING_DIRECTORS = ['lb2', 'lb3', 'lb4'];

/** ipvsadm arguments that select a real server in the `reload` lab. */
const SERVER_ARGS = '-t 10.20.0.100:80 -r 10.20.0.3:80';

/** Returns a setup script that runs `commands` as soon as keepalived.conf is replaced in the `reload` lab. */
const onReload = (commands: string) =>
  `(until grep -q ' 81 {' /etc/keepalived/keepalived.conf; do sleep 0.05; done; ${commands}) > /dev/null 2>&1 &`;

const NEGATIVE_TESTS: readonly NegativeTest[] = [
  // Reload
  {
    lab: 'reload',
    broken: 'the new configuration omits the service',
    caughtBy: 'fault.outage',
    actual: /the service did not (fully )?recover/,
    scenario: [{ fault: { inject: 'reload:lb/keepalived', with: './without.conf' } }],
  },
  {
    lab: 'reload',
    broken: 'a reload briefly removes a real server',
    caughtBy: 'fault.table',
    actual: /10\.20\.0\.100:80 flapped for/,
    node: 'lb',
    setup: onReload(`ipvsadm -d ${SERVER_ARGS}; sleep 1.5; ipvsadm -a ${SERVER_ARGS} -g -w 1`),
    scenario: [{ fault: { inject: 'reload:lb/keepalived', with: './new.conf' } }],
  },
  {
    lab: 'reload',
    broken: 'a reload permanently removes a real server',
    caughtBy: 'fault.table',
    actual: /10\.20\.0\.100:80 changed although its configuration did not/,
    node: 'lb',
    setup: onReload(`ipvsadm -d ${SERVER_ARGS}`),
    scenario: [{ fault: { inject: 'reload:lb/keepalived', with: './new.conf' } }],
  },
  // VRRP
  {
    lab: 'nat-keepalived',
    broken: 'the real servers still route through the old master',
    caughtBy: 'failover.replies',
    actual: /rs[12] received requests but no reply arrived/,
    node: ['rs1', 'rs2'],
    routes: { default: '172.16.0.10' },
    scenario: [{ fault: 'kill:lb1' }],
  },
  {
    lab: 'nat-keepalived',
    broken: 'the backup cannot reach one real server',
    caughtBy: 'failover.clients',
    actual: /^1 of 2 requests succeeded \(rs[12] ×1\)$/,
    node: 'lb2',
    setup: 'ip route add blackhole 172.16.0.12',
    scenario: [{ fault: 'kill:lb1' }],
  },
  {
    lab: 'nat-keepalived',
    broken: 'the VRRP IDs for the gateway differ',
    caughtBy: 'vrrp.id',
    actual: /lb2 uses ID 173/,
    node: 'lb2',
    conf: [/virtual_router_id 172/, 'virtual_router_id 173'],
  },
  {
    lab: 'dr-keepalived-persistent',
    broken: 'the backup has the wrong password',
    caughtBy: 'vip.arp',
    actual: /lb1 and lb2 replied|lb2 and lb1 replied/,
    node: 'lb2',
    conf: [/auth_pass 1717/, 'auth_pass 7171'],
    scenario: CONTRACT_TWICE,
  },
  {
    lab: 'dr-keepalived-persistent',
    broken: 'the master has a different advert interval',
    caughtBy: 'vip.arp',
    actual: /lb1 and lb2 replied|lb2 and lb1 replied/,
    node: 'lb1',
    conf: [/advert_int 1/, 'advert_int 2'],
    scenario: CONTRACT_TWICE,
  },
  {
    lab: 'dr-keepalived-persistent',
    broken: 'both advert intervals differ from the lab file',
    caughtBy: 'vrrp.adverts',
    actual: /every 2\.00 s/,
    node: ['lb1', 'lb2'],
    conf: [/advert_int 1/, 'advert_int 2'],
  },
  {
    lab: 'dr-keepalived-persistent',
    broken: 'the backup uses a different VRRP version',
    caughtBy: 'vip.arp',
    actual: /lb1 and lb2 replied|lb2 and lb1 replied/,
    node: 'lb2',
    // VRRPv3 has no authentication.
    conf: [/virtual_router_id 17\n([\s\S]*?)\s*authentication \{[^}]*\}/, 'virtual_router_id 17\n    version 3\n$1'],
    scenario: CONTRACT_TWICE,
  },
  {
    lab: 'dr-keepalived',
    broken: 'the backup uses the wrong multicast group',
    caughtBy: 'vrrp.master',
    actual: /c2 .* and c5|c5 .* and c2/,
    node: 'c5',
    conf: [/224\.0\.100\.100/, '224.0.100.101'],
  },
  {
    lab: 'dr-keepalived',
    broken: 'a firewall drops adverts to the backup',
    caughtBy: 'vrrp.master',
    actual: /c2 .* and c5|c5 .* and c2/,
    node: 'c5',
    setup:
      'tc qdisc add dev eth0 clsact\ntc filter add dev eth0 ingress protocol ip flower dst_ip 224.0.100.100 action drop',
  },
  {
    lab: 'vrrp-equal',
    broken: 'one director has a higher priority and preempts',
    caughtBy: 'return.nopreempt',
    actual: /lb2 sent an advert/,
    node: 'lb2',
    conf: [/priority 100/, 'priority 110'],
    scenario: [{ fault: 'stop:lb2/keepalived' }],
  },
  {
    lab: 'vrrp-vmac',
    broken: 'two masters share a virtual MAC address',
    caughtBy: 'vrrp.master',
    actual: /lb1 .* and lb2|lb2 .* and lb1/,
    node: 'lb2',
    setup:
      'tc qdisc replace dev eth0 clsact\ntc filter add dev eth0 ingress protocol ip flower src_ip 10.20.0.11 dst_ip 224.0.0.18 action drop',
    scenario: [{ contract: 'own' }],
  },
  {
    lab: 'vrrp-vmac',
    broken: 'the parent interface also replies to ARP for a VMAC VIP',
    caughtBy: 'vip.arp',
    actual: /lb1 and|and lb1/,
    node: 'lb1',
    sysctls: { 'net.ipv4.conf.eth0.arp_ignore': 0, 'net.ipv4.conf.eth0.arp_filter': 0 },
    scenario: [{ contract: 'own' }],
  },
  {
    lab: 'vrrp',
    broken: 'the master has the wrong unicast peer',
    caughtBy: 'vrrp.master',
    actual: /^lb2 \(priority 80\)/,
    node: 'lb1',
    conf: [/(unicast_peer \{\s+)192\.168\.100\.12/, '$1192.168.100.13'],
    scenario: [{ contract: 'unicast' }],
  },
  {
    lab: 'vrrp',
    broken: 'the master does not run its track script',
    caughtBy: 'expect.master',
    actual: /SCRIPT: lb1 in/,
    node: 'lb1',
    conf: [/track_script \{[^}]*\}/, ''],
    scenario: [
      { check: { master: 'lb1', instance: 'SCRIPT', within: '10s', for: '2s' } },
      { run: { on: 'lb1', command: 'touch /tmp/down' } },
      { check: { master: 'lb2', instance: 'SCRIPT' } },
    ],
  },
  {
    lab: 'vrrp',
    broken: 'the master reacts late to its track script',
    caughtBy: 'expect.master',
    actual: /SCRIPT: lb1 in/,
    node: 'lb1',
    conf: [/fall 2/, 'fall 60'],
    scenario: [
      { check: { master: 'lb1', instance: 'SCRIPT', within: '10s', for: '2s' } },
      { run: { on: 'lb1', command: 'touch /tmp/down' } },
      { check: { master: 'lb2', instance: 'SCRIPT' } },
    ],
  },
  {
    lab: 'vrrp',
    broken: 'the master does not track its interface',
    caughtBy: 'expect.master',
    actual: /CARD: lb1 in/,
    node: 'lb1',
    conf: [/track_interface \{[^}]*\}/, ''],
    scenario: [{ fault: { inject: 'cut:lb1@side', service: 'card', during: [{ master: 'lb2', instance: 'CARD' }] } }],
  },
  {
    lab: 'nat-keepalived',
    broken: 'the backup does not take over the gateway address',
    caughtBy: 'failover.garp',
    actual: /none|none for 172\.16\.0\.252/,
    node: 'lb2',
    conf: [/172\.16\.0\.252 dev/, '172.16.0.253 dev'],
    scenario: [{ fault: 'kill:lb1' }],
  },
  {
    lab: 'fnat-keepalived-two-arm',
    broken: 'gratuitous ARP from the backup is dropped',
    caughtBy: 'failover.garp',
    actual: /none/,
    node: 'lb2',
    setup:
      'tc qdisc replace dev eth0 clsact\ntc filter add dev eth0 egress prio 50 protocol arp flower arp_op request action drop',
    scenario: [{ fault: 'kill:lb1' }],
  },
  {
    lab: 'fnat-keepalived-two-arm',
    broken: 'the backup is missing a service',
    caughtBy: 'expect.responds',
    actual: /\b0 of \d+ requests succeeded/,
    node: 'lb2',
    conf: [/virtual_server 10\.0\.96\.202 443 \{[\s\S]*/, ''],
    scenario: [{ fault: { inject: 'kill:lb1', during: [{ responds: 'vip202-443' }] } }],
  },
  {
    lab: 'tun-keepalived',
    broken: 'the backup has no persistence',
    caughtBy: 'table.persistence',
    actual: /lb2: none/,
    node: 'lb2',
    conf: [/persistence_timeout 10/, ''],
  },
  // Connection survival
  {
    lab: 'nat-mysql',
    broken: 'connections must survive but no sync daemon is running',
    caughtBy: 'failover.outage',
    actual: /held connection: (lost|reset|closed|no response)/,
    node: 'director1',
    conf: [/lvs_sync_daemon .*/, ''],
    scenario: [{ fault: { inject: 'kill:director1', flow: 'survives' } }],
  },
  {
    lab: 'nat-mysql',
    broken: 'the master has no VRRP sync group',
    caughtBy: 'failover.master',
    actual: /no adverts from director2/,
    node: 'director1',
    conf: [/vrrp_sync_group[\s\S]*?\n\}\n/, ''],
    scenario: [{ fault: 'cut:director1@wan' }],
  },
  // Health checks
  {
    lab: 'health-checks',
    broken: 'the TLS health check uses the wrong port',
    caughtBy: 'expect.weight',
    actual: /lb: weight none/,
    node: 'lb',
    conf: [/connect_port 443/g, 'connect_port 444'],
    scenario: [{ check: { weight: 1, real: 'rs1', service: 'tls', for: '5s' } }],
  },
  {
    lab: 'health-checks',
    broken: 'the health check expects the wrong digest',
    caughtBy: 'expect.weight',
    actual: /lb: weight none/,
    node: 'lb',
    conf: [/digest [0-9a-f]{32}/g, 'digest 00000000000000000000000000000000'],
    scenario: [{ check: { weight: 1, real: 'rs1', service: 'digest', for: '5s' } }],
  },
  {
    lab: 'health-checks',
    broken: 'the DNS health check queries an unknown name',
    caughtBy: 'expect.weight',
    actual: /lb: weight none/,
    node: 'lb',
    conf: [/name www\.example\.com/g, 'name www.invalid'],
    scenario: [{ check: { weight: 1, real: 'rs1', service: 'names', for: '5s' } }],
  },
  {
    lab: 'health-checks',
    broken: 'the quorum_down hook is missing',
    caughtBy: 'run',
    actual: /exit code 0: up/,
    node: 'lb',
    conf: [/quorum_down .*/, ''],
    scenario: [
      { run: { on: 'lb', command: 'tail -n 1 /tmp/quorum', matches: '^up$', within: '10s' } },
      { run: { on: 'rs1', command: 'svc stop nginx' } },
      { check: { weight: 'none', real: 'rs1', service: 'quorate' } },
      { run: { on: 'lb', command: 'tail -n 1 /tmp/quorum', matches: '^down$', within: '2s' } },
    ],
  },
  {
    lab: 'health-checks',
    broken: 'the sorry server is missing',
    caughtBy: 'expect.responds',
    actual: /\b0 of \d+ requests succeeded/,
    node: 'lb',
    conf: [/sorry_server .*/, ''],
    scenario: [
      { run: { on: 'rs1', command: 'svc stop nginx' } },
      { run: { on: 'rs2', command: 'svc stop nginx' } },
      { check: { responds: 'quorate', by: 'sorry', within: '6s' } },
    ],
  },
  {
    lab: 'dr-keepalived',
    broken: 'the master retries health checks too slowly',
    caughtBy: 'fault.outage',
    actual: /did not (fully )?recover/,
    node: 'c2',
    conf: [/delay_before_retry 3/g, 'delay_before_retry 60'],
    scenario: [{ fault: { inject: 'stop:c3/nginx' } }],
  },
  // OSPF
  {
    lab: 'fnat-ospf-bfd',
    broken: 'a director is in the wrong OSPF area',
    caughtBy: 'ospf.nexthops',
    actual: /123\.1\.2\.3 to lb1, lb3/,
    node: 'lb2',
    setup: editOspfdConf('s/area 0.0.0.0/area 0.0.0.1/'),
  },
  {
    lab: 'fnat-ospf-bfd',
    broken: 'a director has the wrong dead interval',
    caughtBy: 'ospf.nexthops',
    actual: /123\.1\.2\.3 to lb1, lb3/,
    node: 'lb2',
    setup: editOspfdConf('s/dead-interval 4/dead-interval 8/'),
  },
  {
    lab: 'fnat-ospf-bfd',
    broken: 'a director has the wrong hello interval',
    caughtBy: 'ospf.nexthops',
    actual: /123\.1\.2\.3 to lb1, lb2/,
    node: 'lb3',
    setup: editOspfdConf('s/hello-interval 1/hello-interval 2/'),
  },
  {
    lab: 'fnat-ospf-bfd',
    broken: 'a director does not announce the VIP',
    caughtBy: 'ospf.nexthops',
    actual: /123\.1\.2\.3 to lb1, lb3/,
    node: 'lb2',
    setup: editOspfdConf('/network 123.1.2.3/d'),
  },
  {
    lab: 'fnat-ospf-bfd',
    broken: 'BFD is disabled on a director',
    caughtBy: 'ospf.nexthops',
    actual: /BFD with lb1, lb3/,
    node: 'lb2',
    setup: editOspfdConf('/ip ospf bfd/d'),
  },
  {
    lab: 'fnat-ospf-bfd',
    broken: 'the switch hashes on addresses only',
    caughtBy: 'ospf.spread',
    actual: /^lb\d ×\d+$/,
    node: 'switch',
    sysctls: { 'net.ipv4.fib_multipath_hash_policy': 0 },
  },
  {
    lab: 'vrrp',
    broken: 'clients must keep their real servers but no sync daemon is running',
    caughtBy: 'fault.sticky',
    actual: /^[1-9]\d* of 32 clients moved to another real server/,
    node: 'lb1',
    conf: [/lvs_sync_daemon .*/, ''],
    scenario: [{ fault: { inject: 'kill:lb1', service: 'sticky', sticky: true } }],
  },
  {
    lab: 'long-connections',
    broken: 'downloads hang because the backup has no connection state',
    caughtBy: 'failover.outage',
    actual: /0 of 8 held connections survived, 8 had no response yet/,
    node: 'lb1',
    conf: [/lvs_sync_daemon .*/, ''],
    scenario: [{ fault: { inject: 'kill:lb1', service: 'files', flows: 8, flow: 'survives' } }],
  },
  {
    lab: 'long-connections',
    broken: 'connections to a killed real server are expected to survive',
    caughtBy: 'fault.impact',
    actual: /4 of 8 held connections survived, 4 broke/,
    scenario: [{ fault: { inject: 'kill:rs1', service: 'files', flows: 8, flow: 'survives' } }],
  },
  {
    lab: 'dr-ospf',
    broken: 'sloppy_tcp is off on the other directors',
    caughtBy: 'fault.outage',
    actual: /\d+ of 64 held connections survived, \d+ broke \(first: reset/,
    node: REMAINING_DIRECTORS,
    sysctls: { 'net.ipv4.vs.sloppy_tcp': 0 },
    scenario: [{ fault: { inject: 'withdraw:lb1', service: 'mh', flows: 64, flow: 'survives' } }],
  },
  {
    lab: 'dr-ospf',
    broken: 'the other directors hash differently',
    caughtBy: 'fault.outage',
    actual: /\d+ of 64 held connections survived, \d+ broke \(first: reset/,
    node: REMAINING_DIRECTORS,
    conf: [/mh-port/, ''],
    scenario: [{ fault: { inject: 'withdraw:lb1', service: 'mh', flows: 64, flow: 'survives' } }],
  },
];

const PREFIX = 'ha-';
const folder = setUpLabSuite('negative-ha', (lab) => lab.startsWith(PREFIX));
describe('a broken lab', () => defineNegativeTests(folder, PREFIX, NEGATIVE_TESTS));
