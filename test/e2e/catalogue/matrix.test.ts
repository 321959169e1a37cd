import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { TEMPLATE_ARMS, TEMPLATE_FAMILIES, TEMPLATE_MODES } from '../../../src/config/template.ts';
import { runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { formatModeMatrix, type ModeMatrixResult } from './matrix-table.ts';

/** One lab from `lab init` for each mode, arm and address family, each with TCP and UDP. */
const LABS = TEMPLATE_MODES.flatMap((mode) =>
  TEMPLATE_ARMS.flatMap((arm) =>
    TEMPLATE_FAMILIES.map((family) => ({ mode, arm, family, name: `mx-${mode}-${arm}-${family}` })),
  ),
);

interface Report {
  lab: string;
  error?: string;
  results: { id: string; subject: string; verdict: string; actual: string }[];
}

const folder = setUpLabSuite('matrix', (lab) => lab.startsWith('mx-'));
let reports: Report[] = [];

beforeAll(async () => {
  const files: string[] = [];
  for (const { mode, arm, family, name } of LABS) {
    const dir = join(folder, name);
    await runLabOk([
      'init',
      name,
      '--mode',
      mode,
      '--arm',
      arm,
      '--family',
      family,
      '--ha',
      'none',
      '--protocol',
      'both',
      '--dir',
      dir,
    ]);
    files.push(join(dir, 'lab.yaml'));
  }
  const { stdout, stderr } = await runLab([
    'test',
    ...files,
    '--retries',
    '2',
    '--json',
    '--report',
    join(folder, 'report'),
  ]);
  reports = JSON.parse(stdout || '[]') as Report[];
  expect(reports.length, stderr).toBe(LABS.length);
}, 400_000);

/** Returns the protocols that a lab tests, each with a filter for its check results. */
function listProtocolCases({
  mode,
}: (typeof LABS)[number]): readonly { protocol: string; isRelevant: (r: Report['results'][number]) => boolean }[] {
  if (mode === 'snat')
    return ['tcp', 'udp', 'icmp'].map((protocol) => ({
      protocol,
      isRelevant: (r) => [`snat.${protocol}`, 'snat.out', 'snat.source', 'snat.return'].includes(r.id),
    }));
  return [
    { protocol: 'tcp', isRelevant: (r) => r.subject === 'web' },
    { protocol: 'udp', isRelevant: (r) => r.subject === 'echo' },
  ];
}

describe('mode × family × protocol × arm', () => {
  const table: ModeMatrixResult[] = [];
  for (const variant of LABS)
    for (const { protocol, isRelevant } of listProtocolCases(variant))
      it(`${variant.arm}-arm ${variant.mode} passes its contract for ${protocol} over IPv${variant.family}`, () => {
        const report = reports.find((r) => r.lab === variant.name);
        const results = report?.results.filter(isRelevant) ?? [];
        const failures = results.filter((r) => r.verdict !== 'passed').map((r) => `${r.id}: ${r.actual}`);
        table.push({
          ...variant,
          protocol,
          checks: results.length,
          passed: failures.length === 0 && results.length > 0,
        });
        expect([report?.error, ...failures]).toEqual([undefined]);
        expect(results.length).toBeGreaterThan(0);
      });

  it('matches the table in docs/explanation/measured-outages.md', () => {
    expect(readFileSync('docs/explanation/measured-outages.md', 'utf8'), formatModeMatrix(table)).toContain(
      formatModeMatrix(table),
    );
  });
});
