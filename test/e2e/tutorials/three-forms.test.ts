/** A cluster gets the same verdicts and the same diagnosis as a lab file, as its own files, and typed into blank nodes. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import type { Report } from '../../../src/verify/results/history.ts';
import { runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { describeCluster, type Form } from '../../support/three-forms.ts';

vi.setConfig({ testTimeout: 600_000 });
const folder = setUpLabSuite('forms', (name) => name.startsWith('ecmp4-'));

// test/unit/verify/three-forms.test.ts compares the models of this cluster and three others.
describe('routed directors over IPv4', () => {
  const cluster = describeCluster({ kind: 'ecmp', family: 4 });
  const typedLab = 'ecmp4-typed';
  const removeVip = { run: { on: 'rs2', command: `ip address del ${cluster.hostRoute} dev lo` } };
  afterAll(async () => void (await runLab(['down', typedLab, '--force'])));

  async function test(form: Form, scenario: readonly object[]) {
    const report = join(folder, 'report');
    const { code, stdout, stderr } = await runLab([
      'test',
      cluster.write(folder, form, { scenario }),
      '--report',
      report,
    ]);
    const { results, diagnoses } = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as Report;
    const limits = results.flatMap(({ id, metrics }) =>
      id.endsWith('.outage') ? `${id} ${metrics?.['budgetMs']}` : [],
    );
    const causes = diagnoses.map(({ cause, nodes }) => `${cause} on ${nodes}`);
    const warning = results.filter(({ verdict }) => verdict === 'warning').map(({ id }) => id);
    return { summary: { code, limits, causes, warning }, output: stdout + stderr };
  }

  async function compareForms(scenario: readonly object[], expected: object) {
    const declared = await test('declared', scenario);
    expect(declared.summary, declared.output).toMatchObject(expected);
    for (const form of ['files', 'typed'] as const) {
      const { summary, output } = await test(form, scenario);
      expect(summary, output).toEqual(declared.summary);
    }
  }

  it('passes within the same limits', async () => {
    await runLabOk(['up', cluster.write(folder, 'typed')]);
    for (const [node, commands] of Object.entries(cluster.commands))
      await runLabOk(['exec', typedLab, node, '--', 'bash', '-ec', commands]);
    // BGP announces the VIP whether or not the health checks have restored a server.
    const warning = ['heal.outage'];
    const faults = ['stop:rs1/nginx', 'drain:lb1', 'cut:lb1'];
    await compareForms(
      faults.map((fault) => ({ fault })),
      { code: 0, warning },
    );
  });

  it('has its typed configuration again after a withdrawal and a drain', async () => {
    const readConfig = async () => (await runLabOk(['exec', typedLab, 'lb1', '--', 'vtysh', '-c', 'show run'])).stdout;
    const typed = await readConfig();
    for (const fault of ['withdraw:lb1', 'drain:lb1']) {
      await runLabOk(['fault', typedLab, fault]);
      expect(await readConfig()).not.toBe(typed);
      await runLabOk(['heal', typedLab]);
      expect(await readConfig()).toBe(typed);
    }
  });

  it('gets the same diagnosis if a server loses the VIP', () =>
    compareForms([removeVip], { code: 1, causes: ['address on rs2'] }));
});
