import { expect, it } from 'vitest';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { describePlannedCheck } from '../../support/check-cases.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';

const LABS = [
  'all-ports',
  'arp-problem',
  'dpvs-toa',
  'dr-bgp',
  'dr-localnode',
  'fnat-bond',
  'nat-keepalived',
  'nat-masquerade',
  'pmtu',
  'snat-keepalived',
  'tun-one-arm',
  'udp-flow',
];

it('plans these checks, each listed where it first occurs', () => {
  const lines = LABS.flatMap((name) => {
    const lab = getCatalogueLab(name);
    const checks = lab.scenario.flatMap((step) => planStep(lab, step).stages).flatMap((stage) => stage.checks);
    return [`# ${name}`, ...checks.filter((c) => c === checks.find(({ id }) => id === c.id)).map(describePlannedCheck)];
  });
  expect([...new Set(lines)].join('\n')).toMatchSnapshot();
});
