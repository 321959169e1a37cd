import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { drivers } from '../../../src/nodes/drivers/index.ts';
import { listProblems, runLabOk, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('dpvs-import', (name) => name.startsWith('dpvs-import-'));

/** Imports a fixture without the lines that match `omitted`, and lists why the lab does not pass. */
async function importAndTest(name: string, fixture: string, omitted = /$^/, options: readonly string[] = []) {
  const source = join(folder, `${name}-source`);
  mkdirSync(source);
  writeFileSync(join(source, fixture), readFileSync(`test/fixtures/dpvs/${fixture}`, 'utf8').replace(omitted, ''));
  await runLabOk(['import', join(source, fixture), '--dir', join(folder, `dpvs-import-${name}`)]);
  const [report] = await testLabFiles([join(folder, `dpvs-import-${name}`, 'lab.yaml'), ...options], folder);
  return listProblems(report);
}

describe.skipIf(drivers.dpvs.checkBuild() !== undefined)('an imported DPVS configuration', () => {
  it.each(['keepalived.conf', 'snat.conf', 'rules.sh'])('%s passes', async (fixture) =>
    expect(await importAndTest(fixture.replace('.', '-'), fixture)).toEqual([]),
  );

  it.each([
    ['no-group', 'keepalived.conf', /.*laddr_group_name.*/, 'service.responds'],
    ['no-lip', 'rules.sh', /.* -Pt .*/, 'service.responds'],
    ['no-pool', 'rules.sh', / sapool/, 'snat.tcp'],
  ])('%s fails', async (name, fixture, omitted, check) =>
    expect(await importAndTest(name, fixture, omitted, ['--bail'])).toContainEqual(expect.stringContaining(check)),
  );

  it('fails if the backup lacks the deny list of the master', async () => {
    const master = readFileSync('test/fixtures/dpvs/keepalived.conf', 'utf8');
    const backup = master
      .replace(/.*daddr_group_name.*/, '')
      .replace('priority 120', 'priority 100')
      .replace('200-203', '204-207')
      .replaceAll('bindto 10.7.0.1', 'bindto 10.7.0.2');
    const files = Object.entries({ master, backup }).map(([name, text]) => {
      writeFileSync(join(folder, `${name}.conf`), text);
      return join(folder, `${name}.conf`);
    });
    await runLabOk(['import', ...files, '--dir', join(folder, 'dpvs-import-pair')]);
    const [report] = await testLabFiles([join(folder, 'dpvs-import-pair', 'lab.yaml'), '--bail'], folder);
    expect(listProblems(report)[0]).toMatch(/^table\.access .* allows all and denies none/);
  });
});
