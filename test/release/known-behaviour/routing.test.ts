import { expect, it } from 'vitest';
import { writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { NEGATIVE_TEST_TIMEOUT_MS, runAndCollectChecks } from '../../support/negative.ts';

const folder = setUpLabSuite('verdicts-ha', (lab) => lab.startsWith('routed-'));
const BGP = { bgp: { wan: { on: ['link1', 'link2'], as: 64512, peer: 64513, hold: '9s', addresses: ['web'] } } };
const OSPF = {
  ospf: { wan: { on: ['link1', 'link2'], hello: '1s', dead: '4s', throttle: '50ms', addresses: ['web'] } },
};

/** Tests two directors behind an ECMP router, expects a pass, and returns the IDs of the passed checks. */
async function testRoutedLab(name: string, family: number, sections: object, router = {}): Promise<string[]> {
  const ip = (net: number, host: number) => (family === 4 ? `10.30.${net}.${host}` : `fd00:${net}::${host}`);
  const subnet = (net: number) => `${ip(net, 0)}/${family === 4 ? 24 : 64}`;
  const via = (net: number) => ({ routes: { default: ip(net, 1) } });
  const file = {
    lab: `routed-${name}${family}`,
    segments: { link1: subnet(1), link2: subnet(2), lan: subnet(3), net: subnet(4) },
    nodes: {
      client: { kind: 'client', net: ip(4, 48), ...via(4) },
      router: { kind: 'switch', link1: ip(1, 1), link2: ip(2, 1), lan: ip(3, 1), net: ip(4, 1), ...router },
      lb1: { kind: 'director', link1: ip(1, 2), lan: ip(3, 11), ...via(1) },
      lb2: { kind: 'director', link2: ip(2, 2), lan: ip(3, 12), ...via(2) },
      rs1: { kind: 'realserver', lan: ip(3, 2), ...via(3) },
      rs2: { kind: 'realserver', lan: ip(3, 3), ...via(3) },
    },
    services: { web: { vip: ip(9, 9), port: 80, mode: 'dr', reals: { rs1: 1, rs2: 1 } } },
    vrrp: {},
    scenario: [],
    ...sections,
  };
  const { code, results, output } = await runAndCollectChecks(writeLab(folder, file));
  expect(code, output).toBe(0);
  return results.filter((r) => r.verdict === 'passed').map((r) => r.id);
}

const options = { timeout: NEGATIVE_TEST_TIMEOUT_MS };

it('accepts a router that hashes addresses only', options, async () => {
  const router = { sysctls: { 'net.ipv4.fib_multipath_hash_policy': 0 } };
  expect(await testRoutedLab('hash', 4, { ...BGP, scenario: [{ contract: 'web' }] }, router)).toContain('bgp.spread');
});

it.each([4, 6])('keeps IPv%i retransmissions on the same director', options, async (family) => {
  const scenario = [{ fault: { inject: 'loss:client=10%', flows: 32, flow: 'survives' } }];
  expect(await testRoutedLab('loss', family, { ...BGP, scenario })).toContain('fault.impact');
});

it.each([4, 6])(
  'expects an IPv%i withdrawal from a stopped OSPF daemon, but not from zebra',
  options,
  async (family) => {
    const faults = [
      `stop:lb1/${family === 4 ? 'ospfd' : 'ospf6d'}`,
      'hang:lb1/zebra',
      'stop:lb1/zebra',
      'kill:lb2/zebra',
    ];
    const passed = await testRoutedLab('ospf', family, { ...OSPF, scenario: faults.map((fault) => ({ fault })) });
    expect(passed.filter((id) => id === 'failover.nexthops')).toHaveLength(1);
  },
);
