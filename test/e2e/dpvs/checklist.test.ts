import { cpSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { checkDpvsBuild, getConfiguredDpvsBuild } from '../../../src/programs/dpvs/build.ts';
import type { ChecklistResult } from '../../../src/report/checklist.ts';
import { runLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const build = getConfiguredDpvsBuild();
const folder = setUpLabSuite('checklist', (name) => name.startsWith('checklist-'));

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

// The whole checklist runs on the unchanged build in labs.test.ts.
it.runIf(checkDpvsBuild() === undefined && build.kind === 'folder')(
  'lab checklist detects each defect of a build',
  { timeout: 900_000 },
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
