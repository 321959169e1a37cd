import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type LabFile, writeLab } from '../support/cli.ts';
import { writeBrokenLab } from '../support/negative.ts';
import type { Outcome, Variant } from '../support/variant.ts';

function expectSingleCause({ code, diagnoses, output }: Outcome, nodes: readonly string[], setting: RegExp): void {
  expect(diagnoses, output).toMatchObject([{ nodes, summary: expect.stringMatching(setting) }]);
  expect(code, output).toBe(1);
}

/** Builds a lab whose two directors serve the VIP themselves. */
function buildPairLab(inject: string, master: object, instance: object): LabFile {
  return {
    lab: 'pair',
    segments: { lan: '10.40.0.0/24' },
    nodes: {
      client: { kind: 'client', lan: '10.40.0.9' },
      lb1: { kind: 'director', lan: '10.40.0.11', serve: ['80/tcp'], ...master },
      lb2: { kind: 'director', lan: '10.40.0.12', serve: ['80/tcp'] },
    },
    services: {},
    vrrp: {
      FRONT: { on: 'lan', id: 40, priorities: { lb1: 100, lb2: 90 }, addresses: ['10.40.0.100/24'], ...instance },
    },
    scenario: [{ fault: { inject, vip: '10.40.0.100' } }],
  };
}

const STRICT_CONF = `global_defs {
  vrrp_strict
}
vrrp_instance FRONT {
  interface eth0
  virtual_router_id 40
  priority 100
  virtual_ipaddress {
    10.40.0.100/24
  }
}
`;

const OPS_LAB: LabFile = {
  lab: 'ops',
  segments: { front: '10.40.0.0/24', back: '10.41.0.0/24' },
  nodes: {
    client: { kind: 'client', front: '10.40.0.9' },
    lb: { kind: 'director', front: '10.40.0.11', back: '10.41.0.1' },
    rs: { kind: 'realserver', back: '10.41.0.21', routes: { default: '10.41.0.1' } },
  },
  services: { dns: { vip: '10.40.0.100', port: 53, protocol: 'udp', mode: 'nat', ops: true, reals: { rs: 1 } } },
  vrrp: {},
  scenario: [{ contract: 'dns' }],
};

const PAIR = ['lb1/keepalived.conf', 'lb2/keepalived.conf'];
const ROUTED_PAIR = ['lb1/frr.conf', 'lb1/keepalived.conf', 'lb2/frr.conf', 'lb2/keepalived.conf'];

/** The labs in test/fixtures/diagnosis: the nodes and the text of the first diagnosis, and the arguments if there is no lab file. */
const MISTAKES: Record<string, readonly [nodes: readonly string[], text: RegExp, ...args: string[]]> = {
  'announced-without-address': [
    ['lb1', 'lb2'],
    /no interface has that address.*add 198.51.100.7 to lo with this fix/,
    'hosts',
  ],
  'dead-next-hop': [['lb'], /still has the dead next hop 10.21.0.1[12]/],
  'directors-are-servers': [['b'], /a second time, so they loop/, 'hosts'],
  'fwmark-backup': [['lb2'], /sets mark 1 for 10.7.0.100:8080. lb2.sh:2 .*80,8008/],
  'persist-to-dead-server': [['lb1'], /haproxy.cfg:6 +option persist/, 'haproxy.cfg', '--grep', 'rs1 is stopped'],
  'quorum-down-wrong-device': [
    ['lb1'],
    /quorum_down has run, but 198.51.100.7 is still on lo. lb1.keepalived.conf:\d+ +quorum_down .*lb1 logged "/,
    ...ROUTED_PAIR,
    '--grep',
    'cut off from its servers',
  ],
  'return-before-route': [['lb1'], /announced before the route back to 10.8.0.9 has been learned/],
  'servers-without-check': [
    ['lb1'],
    /without `check`.*weight 100 check` with this fix/,
    'haproxy.cfg',
    '--grep',
    'rs1 is stopped',
  ],
  'switch-drops-route': [
    ['top'],
    /missing policy.* on top, add `no bgp ebgp-requires-policy` after top.conf:1 with this/,
  ],
  'backup-tracker-port': [
    ['lb1', 'lb2'],
    /port 8440: the tracker chk on lb2 connects to it.*8404/,
    ...PAIR,
    'haproxy.cfg',
    '--grep',
    'killed',
  ],
  'dr-masquerade': [['lb'], /masquerade.*lb.sh:5.*on lb, remove that rule/],
  'drop-packet': [['lb'], /drop_packet is 3.*set net.ipv4.vs.drop_packet=0/],
  flowtable: [['lb'], /flow add @fast.*lb.sh:6.*on lb, remove that rule/],
  'frr-standby-prefix-list': [['lb2'], /^On lb2, lb2.conf:3 .*100.80\/32.*the routers have the expected next hops/],
  'haproxy-no-check': [
    ['lb1', 'lb2'],
    /haproxy.cfg:21 has `server rs2 10.7.0.22:80`.*20 of 20/,
    ...PAIR,
    'haproxy.cfg',
    '--grep',
    'rs2 is killed',
  ],
  'haproxy-two-on-backup': [
    ['lb2'],
    /^(?!.*ended at lb1)(?=.*lb2.cfg:17 has)(?=.*lb2.cfg:18 has).*rs1 is DOWN.*later lb2 became master.*20 of 20/,
  ],
  'output-mark': [['lb'], /mangle .*-A OUTPUT .*DSCP.*lb.sh:1.*on lb, remove that rule/],
  'same-router-id': [
    ['lb1', 'lb2'],
    /router ID is the same, 10.0.0.11.* on lb2, change lb2.frr.conf:6 to `ospf router-id (?!10.0.0.11)\S+` with this fix/,
    ...ROUTED_PAIR,
  ],
  'server-without-port': [['lb1', 'lb2'], /^(?!.*notify).* to `real_server 10.0.0.22 80 \{`.*with this fix/, ...PAIR],
  'sync-ids-differ': [['lb1'], /lvs_sync_daemon id 1, but lb2 has 2/, ...PAIR, '--grep', 'when lb1 is killed'],
  'three-nopreempt-v6': [['lb3'], /despite nopreempt/, '.', '--seed', '1798724473'],
  'udp-backup-protocol': [
    ['lb1', 'lb2'],
    /lb1 has no virtual server tcp 10.7.0.100:53; .* lb2 has no virtual server udp 10.7.0.100:53/,
    ...PAIR,
  ],
  'stateful-forward': [['lb'], /set net.ipv4.vs.conntrack=1 with this fix/],
  'stateful-output': [['lb'], /IPVS forwards are untracked.*--dport 80 .* UNTRACKED -j ACCEPT.*with this fix/],
  vrf: [['lb'], /VRF red has eth0 and eth1.*out of the VRF/],
};

/** With conntrack, the lab looks for masquerading in a capture of its own, which is not recorded. */
const LIVE = ['flowtable'];

export const DIAGNOSIS_VARIANTS: readonly Variant[] = [
  ...Object.entries(MISTAKES).map(
    ([title, [nodes, text, ...args]]): Variant => ({
      title,
      live: LIVE.includes(title),
      write(folder) {
        cpSync(join('test/fixtures/diagnosis', title), folder, { recursive: true });
        return [...(args[0] ? args : [folder]), '--bail'];
      },
      verify({ code, diagnoses: [first], output }) {
        expect(
          [first?.summary, first?.source, first?.quote, first?.evidence, first?.fix, first?.confirmation].join(' '),
          output,
        ).toMatch(text);
        expect([code, first?.nodes]).toEqual([1, nodes]);
      },
    }),
  ),
  {
    title: 'a wrong health check port is reported once, and blocks what depends on it',
    fails: ['health.result'],
    write: (folder) => [
      writeBrokenLab(folder, {
        lab: 'fnat-keepalived',
        node: ['lb1', 'lb2'],
        conf: [/connect_port 80/g, 'connect_port 8080'],
        scenario: [{ contract: 'web' }, { fault: 'kill:lb1' }],
      }),
    ],
    verify(outcome) {
      expectSingleCause(outcome, ['lb1', 'lb2'], /health checks use port 8080 .*where nothing listens/);
      const idsWith = (verdict: string) => outcome.results.filter((r) => r.verdict === verdict).map((r) => r.id);
      expect([idsWith('failed'), idsWith('inconclusive')], outcome.output).toEqual([['health.result'], []]);
      expect(idsWith('blocked')).toEqual(
        expect.arrayContaining(['table.servers', 'service.responds', 'failover.outage']),
      );
    },
  },
  {
    title: 'names vrrp_strict when the VIP never responds',
    write(folder) {
      const file = buildPairLab('kill:lb1', { keepalived: './lb1.conf', needs: ['netfilter'] }, {});
      return [writeLab(folder, file, { 'lb1.conf': STRICT_CONF })];
    },
    verify: (outcome) => expectSingleCause(outcome, ['lb1'], /vrrp_strict/),
  },
  {
    title: 'names the missing health check when a dead server keeps getting requests',
    write: (folder) => [
      writeBrokenLab(folder, { lab: 'dr-one-arm', scenario: [{ fault: { inject: 'kill:rs1', outage: '1s' } }] }),
    ],
    verify: (outcome) => expectSingleCause(outcome, ['lb'], /no health check/),
  },
  {
    title: 'names one-packet scheduling when NAT replies keep the address of the real server',
    write: (folder) => [writeLab(folder, OPS_LAB)],
    verify: (outcome) => expectSingleCause(outcome, ['lb'], /one-packet scheduling/),
  },
  {
    title: 'names a track weight that is too small for a failover',
    write: (folder) => [
      writeLab(folder, buildPairLab('stop:lb1/nginx', {}, { track: [{ script: '/usr/bin/pidof nginx', weight: 2 }] })),
    ],
    verify: (outcome) => expectSingleCause(outcome, ['lb1'], /track weight lowers the priority to 100/),
  },
];
