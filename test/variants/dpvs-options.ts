import { expect } from 'vitest';
import { writeBrokenLab } from '../support/negative.ts';
import type { Variant } from '../support/variant.ts';

const edit = (port: number, options = '') => `ipvsadm -E -t 10.0.0.100:${port} -s rr ${options}`;
const recreate = (port: number) =>
  `s='-t 10.0.0.100:${port}'; ipvsadm -D $s; ipvsadm -A $s -s rr; ipvsadm -P $s -z 192.168.100.200 -F dpdk1; for i in 2 3; do ipvsadm -a $s -r 192.168.100.$i:${port} -b; done`;

/** For services of labs/dpvs-features: a command that takes the option away, and the check that must notice. */
const DEFECTS: readonly (readonly [service: string, command: string, check: string, actual: RegExp])[] = [
  ['synproxy', edit(80, '-j disable'), 'service.synproxy', /^20 of 20 connections reached a real server before/],
  ['proxy-v1', edit(81, '--proxy-protocol v2'), 'fnat.proxy', /^0 of 20 identify the correct client/],
  ['denying', 'dpip ipset flush deny4', 'service.access', /^admits 10\.0\.0\.128,/],
  ['allowing', 'ipvsadm -Y -t 10.0.0.100:84 -2 10.0.0.70', 'service.access', /ignores .*10\.0\.0\.70/],
  ['limited', 'ipvsadm -O -t 10.0.0.100:88 -2 10.0.0.48', 'table.access', /^lb allows 10\.0\.0\.48 and/],
  ['idle', edit(85, '--conn-timeout 60'), 'service.timeout', /^no reset to the client/],
  ['quiescent', recreate(86), 'service.quiescent', /^no reset to the client/],
  ['passive', recreate(87), 'passive.down', /rs1 kept its weight/],
  ['limited', 'ipvsadm -e -t 10.0.0.100:88 -r 192.168.100.2:88 -b -x 500', 'scheduler.limit', /rs1 ×64/],
  [
    'opp',
    "sed -i 's/uoa_mode opp/uoa_mode ipo/' /etc/dpvs.conf; kill -s HUP $(cat /run/dpvs.pid)",
    'fnat.opp',
    /option missing/,
  ],
];

function writeFeaturesLab(folder: string, setup: string, services: readonly string[]): readonly string[] {
  const scenario = [...new Set(services)].map((contract) => ({ contract }));
  return [writeBrokenLab(folder, { lab: 'dpvs-features', node: 'lb', setup, scenario })];
}

export const DPVS_OPTION_VARIANTS: readonly Variant[] = [
  {
    title: 'each service that lacks an option fails its contract',
    fails: DEFECTS.map(([, , check]) => check),
    needsDpvs: true,
    write: (folder) =>
      writeFeaturesLab(
        folder,
        DEFECTS.map(([, command]) => command).join('\n'),
        DEFECTS.map(([service]) => service),
      ),
    verify({ results }) {
      for (const [service, , check, actual] of DEFECTS)
        expect(
          results.find(({ id, subject }) => id === check && subject === service),
          `${check} ${service}`,
        ).toMatchObject({ verdict: 'failed', actual: expect.stringMatching(actual) });
    },
  },
  {
    title: 'passive.up fails if a real server stays out',
    fails: ['passive.up'],
    needsDpvs: true,
    write: (folder) => writeFeaturesLab(folder, edit(87, '--dest-check 1,1,3s,600-3600s'), ['passive']),
    verify: ({ code, output }) => expect(code, output).toBe(1),
  },
];
