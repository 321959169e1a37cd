import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { createSummarizer, listUpArguments } from '../../../src/app/library/summarize.ts';
import { getImportFolder } from '../../../src/config/discovery.ts';
import type { CheckResult, Diagnosis, EventSink } from '../../../src/core/events.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getAnyService } from '../../../src/core/model/lookup.ts';
import type { ChangeEntry } from '../../../src/report/change/entries.ts';
import { buildChangeReport, toRunReport } from '../../../src/report/change/format.ts';
import { REPORT_SCHEMA } from '../../../src/report/read.ts';
import { formatMarkdownSummary } from '../../../src/report/summary.ts';
import { completeCommands, withCompleteCommands } from '../../../src/report/table/reproduce.ts';
import { getStableName } from '../../../src/report/table/table.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { formatJunit } from '../../../src/verify/results/junit.ts';
import { getStepHandler } from '../../../src/verify/steps/plan.ts';
import { expectCasesToCoverChecks } from '../../support/test-cases.ts';

const single = loadLab('fnat-keepalived', {});
const lab: Lab = {
  ...single,
  services: single.services.flatMap((web) => [web, { ...web, name: 'tcp443', port: 443 }]),
};
const [CONTRACT = '', , FAILOVER = ''] = lab.scenario.map((step) => getStepHandler(step).title(lab, step));
const DIAGNOSIS: Diagnosis = {
  cause: 'route',
  nodes: [],
  summary: 'The route is wrong.',
  evidence: [],
  fix: 'Add it.',
};

function createResult(step: string, fields: Partial<CheckResult> = {}): CheckResult {
  const texts = { id: 'service.responds', subject: 'web', expected: 'a response', actual: 'none' } as const;
  return { ...texts, step, verdict: 'passed', evidence: [], ms: 0, ...fields };
}

function createOutage(service: string, fields: Partial<CheckResult> = {}): CheckResult {
  const outage = { fault: { text: 'kill:lb1' }, metrics: { outageMs: 3600, lost: 90, lostShare: 1 } };
  return createResult(FAILOVER, { id: 'failover.outage', subject: service, service, ...outage, ...fields });
}

function summarize(results: readonly CheckResult[], fields: Partial<Report> = {}, tested = lab): Report {
  const plain = REPORT_SCHEMA.parse({ lab: 'x', engine: { version: '' }, nodes: [], software: [], results, ...fields });
  const report = createSummarizer({ alreadyRunning: true })(tested, plain, undefined);
  expectCasesToCoverChecks(report);
  return report;
}

function listCases({ table }: Report): readonly string[] {
  return (table?.cases ?? []).map(({ outcome, name }) => `${outcome} ${name}`);
}

it('tells the page what the user calls the parts and the faults of an imported lab', () => {
  const origin = { ...lab.origin, file: join(getImportFolder(), 'ci-70da90', 'lab.yaml') };
  const { table } = summarize([createResult(CONTRACT)], {}, {
    ...lab,
    lab: 'ci-70da90',
    name: 'ci-70da90',
    origin,
  } as Lab);
  expect(table?.partNames).toEqual({
    'ci-70da90': 'cluster',
    rs1: '192.168.100.2',
    rs2: '192.168.100.3',
    tcp443: '192.168.100.254:443',
  });
  expect(table?.faultNames).toEqual({
    'stop:rs1/nginx': '192.168.100.2 closes its port',
    'kill:lb1': 'lb1 loses power',
  });
});

describe('the test cases', () => {
  it('are one for each row and service, and keep their names when they fail', () => {
    const run = (verdict: CheckResult['verdict']) =>
      listCases(summarize([createResult(CONTRACT), createOutage('web'), createOutage('tcp443', { verdict })]));
    for (const verdict of ['passed', 'warning', 'failed', 'inconclusive'] as const)
      expect(run(verdict)).toEqual([
        'passed 192.168.100.254:80 forwards traffic',
        'passed lb1 loses power: 192.168.100.254:80',
        `${verdict} lb1 loses power: 192.168.100.254:443`,
      ]);
  });

  it('fail for every service if the takeover fails', () => {
    const takeover = createResult(FAILOVER, { id: 'failover.master', subject: 'VI_1', verdict: 'failed' });
    expect(listCases(summarize([takeover, createOutage('web'), createOutage('tcp443')]))).toEqual([
      'failed lb1 loses power: 192.168.100.254:80',
      'failed lb1 loses power: 192.168.100.254:443',
    ]);
  });

  it('include a blocked fault as skipped, and a failure that no row has', () => {
    const ready = createResult(FAILOVER, { id: 'fault.ready', subject: lab.lab, verdict: 'blocked' });
    const failure = createResult(FAILOVER, { id: 'cluster.stable', subject: lab.lab, verdict: 'failed' });
    expect(listCases(summarize([ready, createOutage('web', { verdict: 'blocked' }), failure]))).toEqual([
      'skipped lb1 loses power: 192.168.100.254:80',
      'failed the checks that belong to no row',
    ]);
  });

  it('keep a problem of the files apart from the service', () => {
    const files = createResult(CONTRACT, { id: 'configuration.clean', subject: lab.lab, verdict: 'failed' });
    expect(listCases(summarize([files, createResult(CONTRACT)]))).toEqual([
      'failed the files have no errors, and are tested',
      'passed 192.168.100.254:80 forwards traffic',
    ]);
  });

  it('name each alike service', () => {
    const services = [81, 82].map((port) => ({ ...getAnyService(single, 'web'), name: `tcp${port}`, port }));
    const step = { kind: 'alike-services' } as const;
    const representatives = { tcp81: 'web', tcp82: 'web' };
    const large = { ...single, services: [...single.services, ...services], representatives, scenario: [step] } as Lab;
    const failure = { verdict: 'failed', subject: 'tcp82', service: 'tcp82', unpassedServices: ['tcp82'] } as const;
    const result = createResult(getStepHandler(step).title(large, step), failure);
    expect(listCases(summarize([result], {}, large))).toEqual([
      'passed 192.168.100.254:81 forwards traffic',
      'failed 192.168.100.254:82 forwards traffic',
    ]);
  });
});

it('names the check that alike services fail together', () => {
  const step = { kind: 'alike-services' } as const;
  const large = { ...lab, representatives: { tcp443: 'web' }, scenario: [step] } as Lab;
  const failure = createResult(getStepHandler(step).title(large, step), { id: 'vrrp.master', verdict: 'failed' });
  expect(summarize([failure], {}, large).table?.rows[0]?.findings).toEqual([
    'fail the check "The expected director is the only master"',
  ]);
});

describe('JUnit', () => {
  it('gives a failure its cause, and the addresses in place of invented names', () => {
    const xml = formatJunit([summarize([createOutage('tcp443', { verdict: 'failed' })], { diagnoses: [DIAGNOSIS] })]);
    expect(xml).toContain('classname="fnat-keepalived.faults" name="lb1 loses power: 192.168.100.254:443"');
    expect(xml).toContain('<failure message="the route is wrong">error: the route is wrong\n  fix: Add it.\n');
    expect(xml).not.toContain('tcp443');
  });

  it('passes a warning, and prints it', () => {
    const xml = formatJunit([
      summarize([createResult(CONTRACT), createOutage('web', { verdict: 'warning', gap: 'a gap' })]),
    ]);
    expect(xml).toContain('tests="2" failures="0" errors="0" skipped="0"');
    expect(xml).toMatch(
      /name="lb1 loses power[^>]*>\s*<system-out>warning: a gap\nnew connections fail: all, for 3.6 s/,
    );
  });

  it('is the same after a merge has read the report', () => {
    const report = summarize([createResult(CONTRACT), createOutage('web', { verdict: 'failed' })]);
    expect(formatJunit([REPORT_SCHEMA.parse(JSON.parse(JSON.stringify(report)))])).toBe(formatJunit([report]));
  });

  it('has the warnings and the cause of a change, under names without figures', () => {
    const entries: readonly ChangeEntry[] = [
      { section: 'checks', kind: 'note', text: 'error: the port is wrong', details: ['a.conf:3'] },
      { section: 'outages', kind: 'failed', text: 'lb1 is killed: 3 s → no recovery', title: 'lb1 is killed' },
      { section: 'checks', kind: 'inconclusive', text: 'cluster.stable ci-70da90' },
      { section: 'rollout', kind: 'warning', text: 'lb2 is reloaded', details: ['2 connections ended'] },
    ];
    const xml = formatJunit([
      toRunReport(buildChangeReport('HEAD', entries, []), summarize([], { lab: 'ci-70da90' }), 'cluster'),
    ]);
    expect(xml).toContain('tests="4" failures="1" errors="1" skipped="0"');
    expect(xml).toContain('name="cluster.stable cluster"');
    expect(xml).toMatch(/name="lb1 is killed"[^>]*>\s*<failure[^>]*>error: the port is wrong\n {2}a.conf:3/);
    expect(xml).toMatch(/classname="cluster.Rollout" name="lb2 is reloaded".*warning: .*2 connections ended/s);
  });
});

it.each([
  ['ci-70da90', 'cluster'],
  ['ci-70da90-2', 'cluster-2'],
  ['prod', 'prod'],
])('names the imported lab %s %s', (name, expected) => {
  const origin = { ...lab.origin, file: join(getImportFolder(), 'ci-70da90', 'lab.yaml') };
  expect(getStableName({ ...lab, lab: 'ci-70da90', name, origin } as Lab)).toBe(expected);
});

it('shows the table and the errors in the Markdown summary', () => {
  const results = [createResult(CONTRACT), createOutage('web', { verdict: 'failed' })];
  const text = formatMarkdownSummary([summarize(results, { diagnoses: [DIAGNOSIS] })]);
  expect(text).toMatch(/^### ❌ fnat&#45;keepalived: failed\n/);
  expect(text).toContain('| When | New connections fail | Open connections |');
  expect(text).toContain('| ❌ lb1 loses power | all, for 3.6 s |  |');
  expect(text).toContain('<b>error:</b> the route is wrong<br>fix&#58; Add it.');
});

describe('the command of a failed check', () => {
  const request = createResult(FAILOVER, { verdict: 'failed', reproduce: 'curl' });
  const results = [
    createResult(FAILOVER, { id: 'fault.effect', subject: 'kill:lb1' }),
    request,
    createResult(FAILOVER, { id: 'return.outage' }),
    request,
  ];
  const listCommands = (tested: Lab, upArguments: readonly string[] | undefined) =>
    completeCommands(tested, results, upArguments).flatMap(({ reproduce }) => reproduce ?? []);

  it('starts the lab, and injects the fault that was in effect', () =>
    expect(listCommands({ ...lab, name: 'mine' }, listUpArguments(['my lab'], { kernel: 'uml' }))).toEqual([
      "lab up 'my lab' --kernel uml --name mine; lab fault mine kill:lb1; curl",
      "lab up 'my lab' --kernel uml --name mine; curl",
    ]));

  it('is the same while the test runs, and has no fault of an earlier attempt', () => {
    const printed: string[] = [];
    const collect: EventSink = (event) => {
      if (event.type === 'check' && event.result.reproduce) printed.push(event.result.reproduce);
    };
    const emit = withCompleteCommands(collect, lab, ['./mine']);
    const emitChecks = (own: readonly CheckResult[]) => {
      for (const result of own) emit({ type: 'check', lab: lab.name, result });
    };
    emitChecks(results.slice(0, 1));
    emit({ type: 'retry', lab: lab.name, reason: 'a node was stalled' });
    emitChecks(results);
    expect(printed).toEqual(listCommands(lab, ['./mine']));
  });

  it('is left out if the lab cannot be started again', () => expect(listCommands(lab, undefined)).toEqual([]));
});
