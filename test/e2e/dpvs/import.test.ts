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

/** Imports the keepalived.conf of each director, and lists why the lab does not pass. */
async function importAndTestPair(name: string, confs: Readonly<Record<string, string>>) {
  const files = Object.entries(confs).map(([director, text]) => {
    const file = join(folder, `${name}-${director}.conf`);
    writeFileSync(file, text);
    return file;
  });
  await runLabOk(['import', ...files, '--dir', join(folder, `dpvs-import-${name}`)]);
  const [report] = await testLabFiles([join(folder, `dpvs-import-${name}`, 'lab.yaml'), '--bail'], folder);
  return listProblems(report);
}

describe.skipIf(drivers.dpvs.checkBuild() !== undefined)('an imported DPVS configuration', () => {
  it.each(['keepalived.conf', 'snat.conf', 'snat-pair.conf', 'rules.sh'])('%s passes', async (fixture) =>
    expect(await importAndTest(fixture.replace('.', '-'), fixture)).toEqual([]),
  );

  it.each([
    ['no-group', 'keepalived.conf', /.*laddr_group_name.*/, 'service.responds'],
    ['no-lip', 'rules.sh', /.* -Pt .*/, 'service.responds'],
    ['no-pool', 'rules.sh', / sapool/, 'snat.tcp'],
  ])('%s fails', async (name, fixture, omitted, check) =>
    expect(await importAndTest(name, fixture, omitted, ['--bail'])).toContainEqual(expect.stringContaining(check)),
  );

  it('fails after the failover if the backup translates too small a range', async () => {
    const master = readFileSync('test/fixtures/dpvs/snat-pair.conf', 'utf8');
    const backup = master.replaceAll('priority 120', 'priority 100').replace('-10.7.0.31', '-10.7.0.23');
    expect(await importAndTestPair('snat', { master, backup })).toContainEqual(expect.stringMatching(/^snat\.tcp/));
  });

  it.each([
    ['10.7.0.31', 'passes', undefined],
    ['10.7.0.23', 'fails', 'snat.tcp'],
  ])(
    'with a backup that translates up to %s to its own address %s',
    { timeout: 600_000 },
    async (last, name, check) => {
      const master = readFileSync('test/fixtures/dpvs/snat-fixed.conf', 'utf8');
      const backup = master
        .replace('priority 120', 'priority 100')
        .replace('113.7', '113.8')
        .replace('10.7.0.31', last);
      const problems = await importAndTestPair(name, { master, backup });
      expect(problems).toEqual(check ? expect.arrayContaining([expect.stringContaining(check)]) : []);
    },
  );

  it('fails if the backup lacks the deny list of the master', async () => {
    const master = readFileSync('test/fixtures/dpvs/keepalived.conf', 'utf8');
    const backup = master
      .replace(/.*daddr_group_name.*/, '')
      .replace('priority 120', 'priority 100')
      .replace('200-203', '204-207')
      .replaceAll('bindto 10.7.0.1', 'bindto 10.7.0.2');
    const [problem] = await importAndTestPair('deny', { master, backup });
    expect(problem).toMatch(/^table\.access .* allows all and denies none/);
  });
});
