import { expect } from 'vitest';
import { type LabFile, writeLab } from '../support/cli.ts';
import type { Variant } from '../support/variant.ts';

const VIP = '10.30.0.100';

interface Case {
  readonly scenario: NonNullable<LabFile['scenario']>;
  /** keepalived.conf of lb1 and lb2. */
  readonly confs?: readonly [string, string];
  readonly advert?: string;
  /** The check ID, its verdict and its message. */
  readonly result: readonly [string, keyof typeof EXIT_CODES, RegExp];
}

const EXIT_CODES = { passed: 0, warning: 0, measured: 0, failed: 1, inconclusive: 3 };

function renderInstance(priority: number, settings: string): string {
  return `vrrp_instance VI {
  interface eth0
  virtual_router_id 7
  version 3
  priority ${priority}
  ${settings}
  virtual_ipaddress {
    ${VIP}
  }
}
`;
}

const VIRTUAL_SERVER = `virtual_server ${VIP} 80 {
  protocol TCP
  lb_algo wrr
  lb_kind DR
  real_server 10.30.0.2 80 {
    weight 1
  }
  real_server 10.30.0.3 80 {
    weight 19
  }
}
`;

function signalProbe(signal: string) {
  const during = [{ run: { on: 'client', command: `kill -${signal} $(pidof probe)` } }];
  return [{ fault: { inject: 'loss:client=99%', outage: '1s', during } }];
}

const CASES: Record<string, Case> = {
  'total-loss': {
    scenario: [{ fault: 'loss:client=99%' }],
    result: ['fault.impact', 'failed', /did not recover/],
  },
  'light-loss': { scenario: [{ fault: 'loss:client=10%' }], result: ['fault.impact', 'measured', /connections lost/] },
  'never-back': {
    scenario: [{ fault: { inject: 'stop:lb1/nginx', vip: VIP } }],
    result: ['fault.impact', 'failed', /did not recover/],
  },
  'dead-server': {
    scenario: [{ fault: { inject: 'kill:rs1', outage: '3s' } }],
    result: ['fault.outage', 'failed', /did not fully recover \(lb1 still sends connections to rs1\)/],
  },
  'dead-vip': {
    confs: [renderInstance(150, 'advert_int 0.25\n  no_accept'), renderInstance(100, 'advert_int 0.25\n  no_accept')],
    scenario: [{ fault: { inject: 'kill:lb1', vip: VIP } }],
    result: ['service.responds', 'failed', /^0 of \d+ requests succeeded/],
  },
  'exact-limit': {
    scenario: [{ fault: { inject: 'kill:lb1', outage: '100ms' } }],
    result: ['failover.outage', 'failed', /^outage \d/],
  },
  'comes-back': {
    scenario: [{ fault: { inject: 'kill:lb1', outage: 'until-healed' } }],
    result: ['fault.unreachable', 'failed', /still succeed/],
  },
  'probe-ends': { scenario: signalProbe('TERM'), result: ['fault.outage', 'inconclusive', /probe on client ended/] },
  'probe-hangs': { scenario: signalProbe('STOP'), result: ['fault.outage', 'inconclusive', /probe on client/] },
  'backup-return': {
    advert: '3s',
    confs: [
      renderInstance(150, 'advert_int 3\n  garp_lower_prio_repeat 0') + VIRTUAL_SERVER,
      renderInstance(100, 'advert_int 0.1') + VIRTUAL_SERVER,
    ],
    scenario: [{ fault: 'stop:lb2/keepalived' }],
    result: ['heal.outage', 'failed', /connections lost/],
  },
  'fault-during-recovery': {
    scenario: [{ fault: { inject: 'kill:lb2', during_recovery: { inject: 'kill:lb1', after: '2s' } } }],
    result: ['fault.impact', 'measured', /first loss after 2\.\d+ s/],
  },
  'between-steps': {
    scenario: [{ contract: 'web' }, { run: { on: 'rs2', command: 'svc stop nginx; sleep 1; svc start nginx' } }],
    result: ['service.available', 'failed', /web: \d+ of \d+ requests lost/],
  },
};

function writePair(folder: string, { scenario, confs, advert }: Case): string {
  const probesVip = JSON.stringify(scenario).includes(VIP);
  const buildDirector = (n: number) => ({
    kind: 'director',
    lan: `10.30.0.1${n}`,
    ...(probesVip && { serve: ['80/tcp'] }),
    ...(confs && { keepalived: `./lb${n}.conf` }),
    ...(confs?.[0].includes('no_accept') && { needs: ['netfilter'] }),
  });
  const servers = { rs1: { kind: 'realserver', lan: '10.30.0.2' }, rs2: { kind: 'realserver', lan: '10.30.0.3' } };
  const web = { vip: VIP, port: 80, mode: 'dr', scheduler: 'wrr', reals: { rs1: 1, rs2: 19 } };
  const instance = { on: 'lan', id: 7, version: 3, advert: advert ?? '250ms', priorities: { lb1: 150, lb2: 100 } };
  const lab = {
    lab: 'pair',
    segments: { lan: '10.30.0.0/24' },
    nodes: {
      client: { kind: 'client', lan: '10.30.0.48' },
      lb1: buildDirector(1),
      lb2: buildDirector(2),
      ...(!probesVip && servers),
    },
    ...(!probesVip && { services: { web } }),
    vrrp: { VI: { ...instance, addresses: [probesVip ? `${VIP}/32` : 'web'] } },
    scenario,
  };
  return writeLab(folder, lab as LabFile, confs ? { 'lb1.conf': confs[0], 'lb2.conf': confs[1] } : {});
}

/** These test how a broken probe is noticed, and when a second fault is injected, which no replay repeats. */
const LIVE = ['probe-ends', 'probe-hangs', 'fault-during-recovery'];

export const OUTAGE_VARIANTS = Object.entries(CASES).map(([name, testCase]): Variant => {
  const [id, verdict, actual] = testCase.result;
  return {
    title: name,
    live: LIVE.includes(name),
    fails: verdict === 'failed' ? [id] : [],
    write: (folder) => [writePair(folder, testCase)],
    verify({ code, results, output }) {
      expect(
        results.find((r) => r.id === id && r.verdict !== 'passed') ?? results.find((r) => r.id === id),
        output,
      ).toMatchObject({ verdict, actual: expect.stringMatching(actual) });
      expect(code, output).toBe(EXIT_CODES[verdict]);
    },
  };
});
