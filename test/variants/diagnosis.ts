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

export const DIAGNOSIS_VARIANTS: readonly Variant[] = [
  {
    title: 'a wrong health check port is reported once, and blocks what depends on it',
    live: true,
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
