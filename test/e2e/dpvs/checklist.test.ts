import { cpSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { checkDpvsBuild, getConfiguredDpvsBuild } from '../../../src/nodes/drivers/dpvs/build.ts';
import type { ChecklistResult } from '../../../src/report/checklist.ts';
import { runLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const build = getConfiguredDpvsBuild();
const folder = setUpLabSuite('checklist', (name) => name.startsWith('checklist-'));

/** The items that DPVS 1.10.2 fails. See docs/guides/dpvs.md. */
const KNOWN_FAILURES = ['fragments-4', 'traceroute-6'];

async function runChecklist(options: readonly string[]) {
  const { stdout, stderr } = await runLab(['checklist', '--json', ...options]);
  expect(stdout, stderr).not.toBe('');
  const results = JSON.parse(stdout) as readonly ChecklistResult[];
  return (verdict: ChecklistResult['verdict']) => results.filter((result) => result.verdict === verdict);
}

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

describe.skipIf(checkDpvsBuild() !== undefined)('lab checklist', () => {
  it('passes at least 115 items', { timeout: 2_400_000 }, async () => {
    const select = await runChecklist(['--virtio']);
    expect([...select('failed'), ...select('inconclusive')].filter(({ id }) => !KNOWN_FAILURES.includes(id))).toEqual(
      [],
    );
    expect(select('passed').length).toBeGreaterThanOrEqual(115);
  });

  it.runIf(build.kind === 'folder').each(DEFECTS)(
    'detects a defect in %s: %s',
    async (program, code, failing, passing) => {
      const broken = join(folder, failing.join());
      cpSync(build.kind === 'folder' ? build.folder : '', broken, { recursive: true });
      renameSync(join(broken, program), join(broken, `${program}.real`));
      writeFileSync(
        join(broken, program),
        `#!/bin/bash\n${code}\nexec -a ${program} /opt/dpvs/bin/${program}.real "$@"\n`,
      );
      const select = await runChecklist(['--dpvs', broken, '--items', ...failing, ...passing]);
      const listIds = (verdict: ChecklistResult['verdict']) =>
        select(verdict)
          .map(({ id }) => id)
          .sort();
      expect([listIds('failed'), listIds('passed')]).toEqual([[...failing].sort(), [...passing].sort()]);
    },
  );
});
