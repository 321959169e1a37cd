import { cpSync, renameSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { checkDpvsBuild, getConfiguredDpvsBuild } from '../../../src/programs/dpvs/build.ts';
import {
  type ChecklistResult,
  evaluateChecklist,
  listChecklistLabFiles,
  readChecklistItems,
} from '../../../src/report/checklist.ts';
import { expectDeclaredChecks } from '../../support/catalogue.ts';
import { listCoveringLabs } from '../../support/checklist.ts';
import {
  copyBundledLab,
  listProblems,
  ONE_AT_A_TIME,
  runLab,
  type TestedLab,
  testLabFiles,
} from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const build = getConfiguredDpvsBuild();
const hasDpvs = checkDpvsBuild() === undefined;
const PREFIX = 'covering-';
const folder = setUpLabSuite('checklist', (name) => name.startsWith(PREFIX) || name.startsWith('checklist-'));

/** The items that DPVS 1.10.2 fails. See docs/guides/dpvs.md. */
const KNOWN_FAILURES = ['fragments-4', 'traceroute-6'];

describe.runIf(hasDpvs)('the labs of the release checklist', () => {
  const bundledLabs = listCoveringLabs();
  const load = (argument: string) => loadLab(argument, { driver: 'dpvs' });
  let reports: readonly TestedLab[] = [];
  const findReport = (name: string) => reports.find(({ lab }) => lab === name || lab === PREFIX + name);

  beforeAll(async () => {
    const ownFiles = listChecklistLabFiles().filter((file) => basename(file) !== 'lab.yaml');
    const copies = bundledLabs.map((name) => copyBundledLab(name, folder, PREFIX));
    reports = await testLabFiles([...ownFiles, ...copies, '--driver', 'dpvs', ...ONE_AT_A_TIME], folder);
  }, 3_600_000);

  it.each(bundledLabs)('%s passes', (name) => {
    expect(listProblems(findReport(name))).toEqual([]);
    expectDeclaredChecks(load(name), findReport(name));
  });

  it('pass at least 115 items', () => {
    const runs = listChecklistLabFiles()
      .map(load)
      .map((lab) => ({ lab, report: findReport(lab.name) ?? 'no report' }));
    expect(runs.filter(({ report }) => typeof report === 'string').map(({ lab }) => lab.name)).toEqual([]);
    const items = evaluateChecklist(readChecklistItems(), runs);
    const unexpected = items.filter(
      ({ id, verdict }) => ['failed', 'inconclusive'].includes(verdict) && !KNOWN_FAILURES.includes(id),
    );
    expect(unexpected).toEqual([]);
    expect(items.filter(({ verdict }) => verdict === 'passed').length).toBeGreaterThanOrEqual(115);
  });
});

/** A program of the build, the shell code that runs before it, and the items that must fail and must still pass. */
const DEFECTS: readonly (readonly [
  program: string,
  code: string,
  failing: readonly string[],
  passing: readonly string[],
])[] = [
  ['dpip', 'case $* in *"link set"*promisc*) exit 0 ;; esac', ['promisc'], ['addresses-4', 'dpip-vlan']],
  ['ipvsadm', '[ "$1" != -Z ] || exit 0', ['stats'], ['services', 'sessions']],
  ['ipvsadm', '[ "$1" != -U ] || exit 0', ['denied-set'], ['services', 'synproxy-set']],
  [
    'dpvs',
    "sed -i 's/forwarding on/forwarding off/' /etc/dpvs.conf",
    ['forward-4', 'forward-6'],
    ['routes-4', 'sapool-4'],
  ],
  ['keepalived', "sed -i '/omega/d' /etc/keepalived/keepalived.conf", ['ka-omega'], ['ka-algo', 'ka-vips']],
];

it.runIf(hasDpvs && build.kind === 'folder')(
  'lab checklist detects each defect of a build',
  { timeout: 1_800_000 },
  async () => {
    const broken = join(folder, 'build');
    cpSync(build.kind === 'folder' ? build.folder : '', broken, { recursive: true });
    for (const program of new Set(DEFECTS.map(([name]) => name))) {
      const code = DEFECTS.flatMap(([name, line]) => (name === program ? line : [])).join('\n');
      renameSync(join(broken, program), join(broken, `${program}.real`));
      writeFileSync(
        join(broken, program),
        `#!/bin/bash\n${code}\nexec -a ${program} /usr/local/dpvs/bin/${program}.real "$@"\n`,
      );
    }
    const failing = DEFECTS.flatMap(([, , ids]) => ids).sort();
    const passing = [...new Set(DEFECTS.flatMap(([, , , ids]) => ids))].sort();
    const { stdout, stderr } = await runLab([
      'checklist',
      '--json',
      ...ONE_AT_A_TIME,
      '--dpvs',
      broken,
      '--items',
      ...failing,
      ...passing,
    ]);
    expect(stdout, stderr).not.toBe('');
    const results = JSON.parse(stdout) as readonly ChecklistResult[];
    const listIds = (verdict: ChecklistResult['verdict']) =>
      results.flatMap((r) => (r.verdict === verdict ? r.id : [])).sort();
    expect([listIds('failed'), listIds('passed')]).toEqual([failing, passing]);
  },
);
