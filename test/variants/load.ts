import { expect } from 'vitest';
import { loadLab } from '../../src/app/library/load-lab.ts';
import { getNode } from '../../src/core/model/lookup.ts';
import { IPVS_DIALECT } from '../../src/programs/ipvs/dialect.ts';
import { renderKeepalivedConf } from '../../src/programs/keepalived/conf.ts';
import { type LabFile, writeLab } from '../support/cli.ts';
import type { Outcome, Variant } from '../support/variant.ts';

export const LOAD_LAB = 'under-load';

export function writeLoadLab(folder: string, scenario: readonly object[], lb2: object = {}, files = {}): string {
  const lab = {
    lab: LOAD_LAB,
    segments: { lan: '10.47.0.0/24' },
    nodes: {
      client: { kind: 'client', lan: '10.47.0.9' },
      lb1: { kind: 'director', lan: '10.47.0.1' },
      lb2: { kind: 'director', lan: '10.47.0.2', ...lb2 },
      rs1: { kind: 'realserver', lan: '10.47.0.21', needs: ['netfilter'] },
    },
    services: { web: { vip: '10.47.0.100', port: 80, mode: 'dr', reals: { rs1: 1 } } },
    vrrp: { VI: { on: 'lan', id: 7, priorities: { lb1: 150, lb2: 100 }, addresses: ['web'] } },
    scenario,
  };
  return writeLab(folder, lab as unknown as LabFile, files);
}

/** Returns the exit code, and for each ID the lines `VERDICT: ACTUAL` of its checks. */
export function summarizeChecks({ code, results }: Pick<Outcome, 'code' | 'results'>, ...ids: readonly string[]) {
  return [
    code,
    ...ids.map((id) => results.flatMap((r) => (r.id === id ? `${r.verdict}: ${r.actual}` : [])).join('\n')),
  ];
}

function expectFailedRun(patterns: Readonly<Record<string, RegExp>>): Variant['verify'] {
  return (outcome) =>
    expect(summarizeChecks(outcome, ...Object.keys(patterns)), outcome.output).toEqual([
      1,
      ...Object.values(patterns).map((pattern) => expect.stringMatching(pattern)),
    ]);
}

const DROP_RULE =
  "nft add table ip t; nft add chain ip t c '{ type filter hook input priority 0; }'; nft add rule ip t c tcp dport 80";

/** Makes rs1 drop all requests once the load has sent some. */
const DROP_UNDER_LOAD = {
  run: { on: 'rs1', command: `${DROP_RULE} quota over 100 kbytes drop` },
};

export const LOAD_VARIANTS: readonly Variant[] = [
  {
    title: 'fails if the VIP turns into a black hole, for which wrk itself reports no error',
    fails: ['load.requests'],
    write: (folder) => [writeLoadLab(folder, [DROP_UNDER_LOAD, { load: { service: 'web', duration: '7s' } }])],
    verify: expectFailedRun({ 'load.requests': /^failed: .*no response ×8/, 'service.responds': /^failed/m }),
  },
  {
    title: 'fails if the VIP is dead after a failover under load',
    write(folder) {
      const files = { 'setup.sh': 'ip neighbour add 10.47.0.21 lladdr 02:00:00:00:00:01 dev eth0\n' };
      return [writeLoadLab(folder, [{ fault: { inject: 'kill:lb1', load: true } }], { setup: 'setup.sh' }, files)];
    },
    verify: expectFailedRun({ 'failover.outage': /^failed: the service did not recover/ }),
  },
  {
    title: 'fails if the load still gets errors after a failover, although the probe has recovered',
    write(folder) {
      const command = "sed -i 's#location / {#& return 503;#' /etc/nginx/nginx.conf; nginx -s reload";
      return [
        writeLoadLab(folder, [
          { fault: { inject: 'kill:lb1', load: true, during: [{ run: { on: 'rs1', command } }] } },
        ]),
      ];
    },
    verify: expectFailedRun({
      'load.requests': /^failed: [\d,]+ errors outside the outage .*status 503/,
      'return.outage': /^passed/,
    }),
  },
  {
    title: 'fails an upgrade to a keepalived that does not know a keyword',
    write(folder) {
      const lab = loadLab(writeLoadLab(folder, []));
      const conf = renderKeepalivedConf(lab, getNode(lab, 'lb2'), IPVS_DIALECT).replace(
        'global_defs {',
        '$&\n  v3_checksum_as_v2',
      );
      const scenario = [{ upgrade: { node: 'lb2', keepalived: '2.2.7' } }];
      return [writeLoadLab(folder, scenario, { keepalived: 'own.conf' }, { 'own.conf': conf })];
    },
    verify: expectFailedRun({ 'configuration.clean': /^passed.*\nfailed: .*v3_checksum_as_v2/ }),
  },
  {
    title: 'fails an upgrade that changes nothing',
    fails: ['upgrade.version'],
    write: (folder) => [writeLoadLab(folder, [{ upgrade: { node: 'lb2', keepalived: 'image' } }])],
    verify: expectFailedRun({ 'upgrade.version': /^failed: lb2 already ran/ }),
  },
];
