import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { readReportData } from '../../../src/verify/recording/saved-run.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { REAL_TIME, readFnatLabFile, runLab, runLabOk, spawnLab, writeLab } from '../../support/cli.ts';
import { listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('real-time', (lab) => lab.startsWith('real-time'));

/** Returns the number of checks that a lab file's scenario defines. */
function countDeclaredChecks(file: string): number {
  const loaded = readLab(file);
  if (!loaded.ok) throw new Error(`${file} is invalid`);
  return loaded.value.scenario.flatMap((step) => declareStepChecks(loaded.value, step)).length;
}

interface Report {
  results: { id: string; verdict: string; evidence: string[]; metrics?: Record<string, number> }[];
  counts: Record<string, number>;
  nodes: { name: string; kernel: string; kernelVersion: string }[];
  interrupted: boolean;
}

function readReport(path: string): Report {
  return JSON.parse(readFileSync(join(path, 'results.json'), 'utf8')) as Report;
}

describe('lab test fnat-keepalived', () => {
  it('verifies the contract, health check and failover, and saves the evidence', async () => {
    const report = join(folder, 'report');
    const { stdout } = await runLabOk([
      'test',
      'fnat-keepalived',
      '--name',
      'real-time',
      ...REAL_TIME,
      '--retries',
      '2',
      '--report',
      report,
    ]);
    const checkCount = countDeclaredChecks('labs/fnat-keepalived/lab.yaml');
    expect(stdout).toMatch(/^Kernel LVS \d+\.\d+ and keepalived \d[\d.]+ on lb1 and lb2\.$/m);
    expect(stdout).toMatch(/^ {2}✓ lb1 loses power +all, for \d\.\d s .*^Passed in /ms);
    expect(await listLabContainerNames('real-time')).toEqual([]);
    const results = readReport(report);
    expect(results.counts).toEqual({
      passed: checkCount,
      failed: 0,
      inconclusive: 0,
      blocked: 0,
      warning: 0,
      measured: 0,
      skipped: 0,
    });
    expect(results.nodes.find((n) => n.name === 'lb1')?.kernelVersion).toMatch(/^\d+\.\d+/);
    expect(results.results.find((r) => r.id === 'failover.outage')?.metrics?.['outageMs']).toBeGreaterThan(2000);
    for (const name of new Set(results.results.flatMap((r) => r.evidence).map((e) => e.split(' ')[0] as string)))
      expect([name, readReportData(report, name) !== undefined]).toEqual([name, true]);
    for (const name of [
      'junit.xml',
      'report.html',
      'lab.json',
      'events.ndjson',
      'lan.pcap',
      'log-lb1.txt',
      'log-rs1.txt',
      'recording.ndjson.gz',
    ])
      expect(statSync(join(report, name)).size).toBeGreaterThan(100);
    expect(readFileSync(join(report, 'log-lb2.txt'), 'utf8')).toContain('Entering MASTER STATE');
    const events = readFileSync(join(report, 'events.ndjson'), 'utf8')
      .trim()
      .split('\n')
      .map((l) => JSON.parse(l) as { type: string });
    expect(events.filter((e) => e.type === 'check')).toHaveLength(checkCount);
  });

  it('passes when two copies run concurrently', async () => {
    const outcomes = await Promise.all(
      ['real-time-left', 'real-time-right'].map((name) =>
        runLab([
          'test',
          'fnat-keepalived',
          '--name',
          name,
          ...REAL_TIME,
          '--grep',
          'forwards traffic',
          '--retries',
          '2',
          '--report',
          join(folder, name),
        ]),
      ),
    );
    expect(outcomes.map((o) => [o.code, o.code === 0 ? '' : o.stdout])).toEqual([
      [0, ''],
      [0, ''],
    ]);
  });

  it('exits with 130 on SIGINT, marks the report as interrupted and removes the lab', async () => {
    const report = join(folder, 'interrupted');
    const { child, done } = spawnLab([
      'test',
      'fnat-keepalived',
      '--name',
      'real-time',
      ...REAL_TIME,
      '--verbose',
      '--report',
      report,
    ]);
    await new Promise<void>((resolve) =>
      child.stdout?.on('data', (chunk: Buffer) => chunk.toString().includes('vrrp.master') && resolve()),
    );
    child.kill('SIGINT');
    expect((await done).code).toBe(130);
    expect(readReport(report).interrupted).toBe(true);
    expect(readFileSync(join(report, 'junit.xml'), 'utf8')).toContain('interrupted before the end of the scenario');
    expect(await listLabContainerNames('real-time')).toEqual([]);
  });
});

describe('a lab with several LIPs and guest kernels on the client and a real server', () => {
  it('passes the contract', async () => {
    const file = readFnatLabFile();
    Object.assign(file.nodes['client'] ?? {}, { kernel: 'uml' });
    Object.assign(file.nodes['rs2'] ?? {}, { kernel: 'uml' });
    Object.assign(file.nodes['lb1'] ?? {}, { lips: ['192.168.100.200', '192.168.100.202', '192.168.100.210'] });
    const path = writeLab(folder, { ...file, lab: 'real-time', scenario: [{ contract: 'web' }] });
    const report = join(folder, 'kernels');
    expect(
      (await runLabOk(['test', path, ...REAL_TIME, '--retries', '2', '--verbose', '--report', report])).stdout,
    ).toContain(`real-time: ${countDeclaredChecks(path)} passed, 0 failed`);
    expect(readReport(report).nodes.map((n) => n.kernel)).toEqual(['uml', 'uml', 'uml', 'host', 'uml']);
  });
});
