import { mkdtempSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createFaultStep } from '../../../src/config/derive/scenario.ts';
import { INTERRUPTED } from '../../../src/core/errors/failure.ts';
import type { EventSink } from '../../../src/core/events.ts';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import type { EvidenceChoice } from '../../../src/core/model/keywords.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { buildLabPage } from '../../../src/report/page/lab-page.ts';
import { readReports } from '../../../src/report/read.ts';
import { replayReports } from '../../../src/report/replay.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { parseFrameCitation } from '../../../src/verify/recording/frame-citations.ts';
import { readReportFrames } from '../../../src/verify/recording/saved-run.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { testLab } from '../../../src/verify/scenario/test-lab.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { importLvsPair } from '../../support/lvs-pair.ts';

const NAME = 'in-parts';
const root = setUpLabSuite('parts', (lab) => lab === NAME);

/** Returns a lab that is too short to be divided by itself. Its second part fails, because it expects the wrong master. */
function createLab(): Lab {
  const lab = importLvsPair(1);
  const instance = lab.vrrp[0]?.name ?? '';
  const wrong = { kind: 'master', nodes: ['lb1'], instance, timeoutMs: 500, intervalMs: 50, durationMs: 0 } as const;
  const scenario = [
    ...lab.scenario.slice(0, 1),
    ...createFaultStep(lab, 'kill:lb1', { during: [wrong] }),
    ...createFaultStep(lab, 'kill:rs1'),
  ];
  return { ...lab, name: NAME, scenario, partStarts: [0, 1, 2] };
}

async function testParts(
  jobs: number,
  { bail = false, interruptsAtStep = 0, evidence = 'sample' as EvidenceChoice } = {},
) {
  const engine = createDockerEngine();
  const controller = new AbortController();
  const folder = mkdtempSync(join(root, 'report-'));
  const steps: (number | undefined)[] = [];
  const emit: EventSink = (event) => {
    if (event.type !== 'step') return;
    steps.push(event.progress?.number);
    if (steps.length === interruptsAtStep) controller.abort(INTERRUPTED);
  };
  const settings = { argument: NAME, alreadyRunning: false, keep: false, bootTimeoutMs: 60_000, seed: 7 };
  const run = { ...settings, lab: createLab(), report: folder, jobs, bail, evidence };
  const outcome = await testLab(engine, run, emit, controller.signal);
  const guests = await engine.list(`${LABEL.guest}=${NAME}`).finally(() => engine.close());
  expect(guests.filter(({ running }) => running)).toEqual([]);
  expect(readdirSync(folder).sort()).toEqual(outcome.files.toSorted());
  return { ...outcome, folder, steps };
}

const listVerdicts = ({ results }: Report) => results.map(({ id, subject, verdict }) => [id, subject, verdict]);

/** Returns the timestamps of the frames that each result cites by their numbers. */
function listCitedTimesUs({ folder, report }: { folder: string; report: Report }) {
  const frames = [...readReportFrames(folder, 'lan.pcap')];
  return report.results.map(({ evidence }) => {
    const citations = evidence.flatMap((text) => parseFrameCitation(text) ?? []);
    const numbers = citations.find(({ segment }) => segment === 'lan')?.frameNumbers ?? [];
    return numbers.map((number) => frames[number - 1]?.timeUs);
  });
}

describe('a scenario in parts', { timeout: 300_000 }, () => {
  it('has one report, which can be replayed and shown', async () => {
    const { report, failure, folder, steps } = await testParts(2, { evidence: 'all' });
    expect(failure).toBeUndefined();
    expect(steps).toEqual([1, 2, 3]);
    expect(report.results.filter(({ verdict }) => verdict === 'failed').map(({ id }) => id)).toContain('expect.master');
    expect(report.diagnoses).not.toEqual([]);
    expect(replayReports(folder).map((replayed) => replayed.report)).toEqual(readReports(folder));
    const page = buildLabPage(folder, '', report, { maxFileBytes: 0, maxSamples: 1000 });
    const startsMs = page.steps.map(({ period }) => period?.startMs ?? 0);
    expect(startsMs).toEqual([...new Set(startsMs)].sort((a, b) => a - b));
    expect(page.steps.at(-1)?.checks.flatMap(({ frames }) => frames)).not.toEqual([]);
  });

  it('has the same diagnosis with a sample of the packets, and cites the frames of the sample', async () => {
    const full = await testParts(1, { evidence: 'all' });
    const sample = await testParts(1);
    expect(listVerdicts(sample.report)).toEqual(listVerdicts(full.report));
    expect(sample.report.diagnoses).toEqual(full.report.diagnoses);
    expect(() => replayReports(sample.folder)).toThrow('only a sample of the packets');
    const [fullTimesUs, sampleTimesUs] = [full, sample].map(listCitedTimesUs);
    for (const [index, timesUs] of (fullTimesUs ?? []).entries()) {
      expect(timesUs).toEqual(expect.arrayContaining(sampleTimesUs?.[index] ?? []));
      expect(sampleTimesUs?.[index]?.length === 0).toBe(timesUs.length === 0);
    }
  });

  it('bails after the same verdicts with any number of jobs', async () => {
    const parallel = await testParts(2, { bail: true });
    const serial = await testParts(1, { bail: true });
    expect(parallel.failure).toBeUndefined();
    expect(parallel.steps).toEqual([1, 2]);
    expect(listVerdicts(parallel.report)).toEqual(listVerdicts(serial.report));
  });

  it('stops all guests when it is interrupted', async () => {
    const { report, steps } = await testParts(2, { interruptsAtStep: 1 });
    expect(report.interrupted).toBe(true);
    expect(steps).toEqual([1]);
  });
});
