import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { encodePcap } from '../../src/core/net/pcap.ts';
import { planStep } from '../../src/verify/steps/plan.ts';
import { labFromYaml } from '../support/lab-fixtures.ts';
import { actionEntry } from '../support/recording.ts';
import { runLab } from '../support/warm-lab.ts';

const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes: { h: { kind: host, lan: 10.0.0.9 } }
scenario:
  - run: { on: h, command: hostname, matches: good }
  - run: { on: h, command: hostname, matches: good }
`);
const createFolder = () => mkdtempSync(join(tmpdir(), 'lvslab-replay-'));
const replay = (...args: string[]) =>
  runLab(['report', 'replay', ...args], { env: { DOCKER_HOST: 'tcp://127.0.0.1:1' } });

/** Writes a report that claims a pass, with a recording in which the commands printed `outputs`. */
function writeReport(outputs: readonly string[], folder = createFolder(), name = 'x'): string {
  const stages = lab.scenario.slice(0, 1).flatMap((step) => planStep(lab, step).stages);
  const entries = outputs.flatMap((stdout, step) => [
    { kind: 'step', timeUs: 0, step },
    ...stages.flatMap(({ actions = [], checks }) => [
      ...actions.map((action) =>
        actionEntry(action, { code: 0, matches: stdout === 'good', summary: stdout, evidence: [] }),
      ),
      { kind: 'checkpoint', startUs: 0, timeUs: 0, checks: checks.map((check) => check.key) },
    ]),
  ]);
  const end = { kind: 'end', timeUs: 0, entries: entries.length, frames: { lan: 1 } };
  const results = [...stages, ...stages]
    .flatMap((s) => s.checks)
    .map(({ id, subject }) => ({ id, subject, step: '', verdict: 'passed', actual: '' }));
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'lab.json'), JSON.stringify(lab));
  writeFileSync(join(folder, 'lan.pcap'), encodePcap([{ timeUs: 0, bytes: Buffer.alloc(60) }]));
  writeFileSync(join(folder, 'recording.ndjson'), [...entries, end].map((e) => JSON.stringify(e)).join('\n'));
  writeFileSync(
    join(folder, 'results.json'),
    JSON.stringify({ lab: name, engine: { version: '' }, nodes: [], software: [], results }),
  );
  return folder;
}

describe('lab report replay', () => {
  it('reproduces a pass', async () => {
    const { code, stdout } = await replay(writeReport(['good', 'good']));
    expect([code, stdout]).toEqual([0, expect.stringContaining('x: 2 passed, 0 failed')]);
    expect(stdout).not.toContain('differs');
  });

  it('evaluates each lab from its recording, and lists changed verdicts', async () => {
    const folder = createFolder();
    writeReport(['good', 'good'], join(folder, 'a'), 'a');
    writeReport(['good', 'bad'], join(folder, 'b'), 'b');
    const { code, stdout, stderr } = await replay(folder, '--json');
    expect(stderr).toMatch(/^b differs from the saved report: .* #2: was passed, now failed\n$/);
    expect([code, JSON.parse(stdout)]).toMatchObject([1, [{ counts: { failed: 0 } }, { counts: { failed: 1 } }]]);
  });

  it('does not pass if a step is missing', async () =>
    expect(await replay(writeReport(['good']))).toMatchObject({
      code: 3,
      stdout: expect.stringContaining('the recording covers 1 of 2 checks'),
    }));

  it.each<[string, string, ((text: string) => string)?]>([
    ['recording.ndjson', 'no such file'],
    ['recording.ndjson', 'the file is truncated', (text) => text.slice(0, -1)],
    ['recording.ndjson', 'valid entries, found', (text) => text.slice(1)],
    [
      'recording.ndjson',
      '`--evidence all`',
      (text) => text.replace('"frames":', '"sample":{"tracedRequestsUs":[],"diagnosisFrames":{}},"frames":'),
    ],
    ['lan.pcap', 'no such file'],
    ['lan.pcap', 'expected 1 frames, found 0', (text) => text.slice(0, -1)],
    ['lab.json', 'not a saved lab', (text) => text.replace('"lan"', '"../lan"')],
    ['lab.json', 'does not match the lab', (text) => text.replaceAll('"kind":"', '"kind":"x')],
  ])('rejects a damaged %s: %s', async (file, reason, damage) => {
    const folder = writeReport(['good', 'good']);
    const path = join(folder, file);
    if (damage) writeFileSync(path, damage(readFileSync(path, 'latin1')), 'latin1');
    else rmSync(path);
    expect(await replay(folder)).toMatchObject({ code: 2, stderr: expect.stringContaining(reason) });
  });
});
