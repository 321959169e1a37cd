import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { decodeLayers, findInReport } from '../support/decode-report.ts';
import { runLab } from '../support/warm-lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-report-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const NO_ENGINE = { env: { DOCKER_HOST: 'tcp://127.0.0.1:1' } };
const ALL_LABS = ['a', 'b', 'c'];

interface RunOverrides {
  readonly verdict?: string;
  readonly started?: string;
  readonly extraFields?: object;
}

/** Writes the report of a run to the folder `path`, as `lab test --report` does. */
function writeRun(
  path: string,
  name: string,
  { verdict = 'passed', started = '10:00', extraFields = {} }: RunOverrides = {},
): void {
  const startedAt = `2026-01-01T${started}:00.000Z`;
  const result = {
    id: 'run',
    subject: 'web',
    step: 'it answers',
    verdict,
    expected: 'p',
    actual: 's',
    evidence: [],
    ms: 1,
  };
  const report = {
    lab: name,
    file: name,
    source: '',
    started: startedAt,
    ms: 60_000,
    interrupted: false,
    ...extraFields,
  };
  const environment = { engine: { version: '1', apiVersion: '1', kernel: '1', address: '' }, nodes: [], software: [] };
  mkdirSync(join(folder, path), { recursive: true });
  writeFileSync(join(folder, path, 'results.json'), JSON.stringify({ ...report, ...environment, results: [result] }));
  writeFileSync(join(folder, path, 'lan.pcap'), `packets of ${name}`);
  writeFileSync(join(folder, path, 'events.ndjson'), `{"at":"${startedAt}","type":"step","lab":"${name}"}\n{"at":"20`);
}

function writeShardFile(path: string, index: number, labs: readonly string[], shardCount = 2, all = ALL_LABS): void {
  mkdirSync(join(folder, path), { recursive: true });
  writeFileSync(join(folder, path, 'shard.json'), JSON.stringify({ shard: { index, of: shardCount }, labs, all }));
}

let mergeCount = 0;
async function merge(...folders: readonly string[]) {
  const out = join(folder, `out-${mergeCount++}`);
  const outcome = await runLab(['report', 'merge', ...folders.map((f) => join(folder, f)), '--out', out], NO_ENGINE);
  const read = (name: string) => readFileSync(join(out, name), 'utf8');
  return { ...outcome, out, read };
}

describe('lab report merge', () => {
  it('combines shard reports and their files into one report', async () => {
    writeShardFile('good/1', 1, ['a', 'c']);
    writeRun('good/1/c', 'c', { started: '09:00' });
    writeRun('good/1/a', 'a', { started: '11:00' });
    writeShardFile('good/2', 2, ['b']);
    writeRun('good/2/b', 'b');
    symlinkSync('/etc/hostname', join(folder, 'good/2/b/link'));
    const { code, stdout, read, out } = await merge('good');
    expect(stdout).toContain('3 of 3 labs passed: 3 passed, 0 failed in 7260.00 s');
    expect(code).toBe(0);
    expect(JSON.parse(read('results.json')).map((r: { lab: string }) => r.lab)).toEqual(ALL_LABS);
    expect([...read('junit.xml').matchAll(/<testsuite name="(.)"/g)].map((m) => m[1])).toEqual(ALL_LABS);
    const events = read('events.ndjson').trim().split('\n');
    expect(events.map((line) => JSON.parse(line).report)).toEqual(['c', 'b', 'a']);
    expect(JSON.parse(read('durations.json'))).toEqual({ a: 60, b: 60, c: 60 });
    expect(read('b/lan.pcap')).toBe('packets of b');
    expect(existsSync(join(out, 'b', 'link'))).toBe(false);
    // The merged folder counts each report once and can be merged again.
    expect((await runLab(['compare', out, join(folder, 'good')], NO_ENGINE)).stdout).toContain('3 reports');
    const remerged = await merge(out.slice(folder.length + 1));
    expect([remerged.code, remerged.read('c/lan.pcap')]).toEqual([0, 'packets of c']);
  });

  it('counts only the latest run of a retried lab and marks it as flaky', async () => {
    writeRun('twice/2/a', 'a', { started: '12:00' });
    writeRun('twice/1/a', 'a', { verdict: 'failed', started: '11:00' });
    const { code, stdout, read } = await merge('twice/2', 'twice/1');
    expect(code).toBe(0);
    expect(stdout).toContain('a was tested 2 times; using the latest test, started 2026-01-01T12:00:00.000Z');
    expect(stdout).toMatch(/^passed {2}a {2}flaky: passed in 1 of 2 runs \(failed, passed\)/m);
    expect(JSON.parse(read('results.json'))).toMatchObject([
      { lab: 'a', counts: { passed: 1, failed: 0 }, history: { runs: ['failed', 'passed'], flaky: true } },
    ]);
    expect(read('junit.xml')).toContain('<property name="flaky" value="true"/>');
    expect(read('junit.xml')).toContain('tests="1" failures="0"');
  });

  it('keeps every run of a lab that was repeated, and fails if one failed', async () => {
    writeRun('runs/a/run-1', 'a', { extraFields: { run: 1 } });
    writeRun('runs/a/run-2', 'a', { verdict: 'failed', extraFields: { run: 2 } });
    const { code, stdout, out } = await merge('runs');
    expect([code, stdout]).toEqual([1, expect.stringContaining('passed in 1 of 2 runs (passed, failed)')]);
    expect(existsSync(join(out, 'a', 'run-2', 'lan.pcap'))).toBe(true);
  });

  it('exits with 3 and names any missing shard or lab', async () => {
    writeShardFile('part/1', 1, ['a', 'c']);
    writeRun('part/1/a', 'a');
    const { code, stdout, read } = await merge('part');
    expect(code).toBe(3);
    expect(stdout).toContain('no report folder for shard 2 of 2');
    expect(stdout).toMatch(/^inconclusive {2}b .*no report for this lab; missing shards: 2 of 2$/m);
    expect(stdout).toMatch(/^inconclusive {2}c .*shard 1 of 2 has no report for this lab$/m);
    expect(read('junit.xml')).toContain('errors="2"');
  });

  it.each([
    ['inconclusive', {}, 3],
    ['skipped', { error: 'no kernel', errorKind: 'environment' }, 3],
    ['passed', { error: 'these nodes did not come up', errorKind: 'failed' }, 1],
    ['failed', { error: 'gone', errorKind: 'environment' }, 1],
  ])('for a %s run with %j, exits with %d as the run did', async (verdict, extraFields, expected) => {
    writeRun(`ends-${verdict}/a`, 'a', { verdict, extraFields });
    expect((await merge(`ends-${verdict}`)).code).toBe(expected);
  });

  it.each([
    ['shards with different shard counts', 3, ['b'], ALL_LABS, /shards 1\/2 and 2\/3 have different shard counts/],
    ['shards of different lab sets', 2, ['b'], ['a', 'b'], /shards 1 and 2 were split from different sets of labs/],
    ['overlapping shards', 2, ['a', 'b'], ALL_LABS, /shards 1 and 2 both contain a/],
  ])('rejects %s', async (label, shardCount, labs, all, expectedMessage) => {
    writeShardFile(`${label}/1`, 1, ['a', 'c']);
    writeShardFile(`${label}/2`, 2, labs, shardCount, all);
    const { code, stderr } = await merge(label);
    expect([code, stderr]).toEqual([2, expect.stringMatching(expectedMessage)]);
    expect(stderr).toContain(
      'every machine must use the same labs, the same N in --shard I/N, and the same --durations',
    );
  });

  it('rejects a folder without a report, path traversal in a lab name, and a non-empty --out', async () => {
    mkdirSync(join(folder, 'none'));
    expect(await merge('none')).toMatchObject({ code: 2, stderr: expect.stringContaining('has no results.json') });
    expect(await merge('nowhere')).toMatchObject({ code: 2, stderr: expect.stringContaining('no such folder') });
    writeRun('evil', '../evil');
    expect(await merge('evil')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('"../evil" is not a valid lab name'),
    });
    writeRun('full', 'a');
    const full = await runLab(['report', 'merge', join(folder, 'full'), '--out', join(folder, 'full')], NO_ENGINE);
    expect(full).toMatchObject({ code: 2, stderr: expect.stringContaining('is not empty') });
  });
});

describe('a run that does not finish', () => {
  const PASS = /"verdict": ?"passed"/;
  const runInvalidTest = (path: string, ...flags: string[]) =>
    runLab(['test', join(folder, 'missing.yaml'), '--report', join(folder, path), ...flags], NO_ENGINE);

  it.each([
    ['one lab', { '': 'a' }],
    ['several labs', { a: 'a', 'b-2': 'b-2' }],
    ['--repeat', { 'run-1': 'a', 'run-2/attempt-1': 'a' }],
    ['several repeated labs', { 'a/run-1': 'a', 'a/run-2/attempt-1': 'a' }],
    ['--since', { old: 'a-old', 'new-2': 'a-new-2', rollout: 'a-rollout' }],
  ])('leaves no pass of an earlier test of %s', async (_, runs) => {
    const path = basename(mkdtempSync(join(folder, 'stale-')));
    for (const [subfolder, lab] of Object.entries(runs)) writeRun(join(path, subfolder), lab);
    await runLab(['report', 'open', join(folder, path)], NO_ENGINE);
    expect(findInReport(join(folder, path), PASS)).toContain('report.html');

    expect((await runInvalidTest(path)).code).toBe(2);
    expect(findInReport(join(folder, path), PASS)).toEqual([]);
    expect(readFileSync(join(folder, path, 'junit.xml'), 'utf8')).toContain('<error message="the run is incomplete');
    expect(await merge(path)).toMatchObject({ code: 3, stdout: expect.stringContaining('the run is incomplete') });
  });

  it('is no pass even if the labs that it has finished are', async () => {
    writeRun('partial/a', 'a');
    await runInvalidTest('partial');
    writeRun('partial/a', 'a');
    expect((await merge('partial')).code).toBe(3);
    const replayed = await runLab(['report', 'replay', join(folder, 'partial')], NO_ENGINE);
    expect(replayed).toMatchObject({ code: 2, stderr: expect.stringContaining('the run is incomplete') });
    await runLab(['report', 'open', join(folder, 'partial')], NO_ENGINE);
    expect(findInReport(join(folder, 'partial'), /the run is incomplete/)).toContain('report.html');
  });

  it("keeps the user's files, and a report that the user keeps in a subfolder", async () => {
    writeRun('shared', 'a');
    writeRun('shared/baseline', 'a');
    mkdirSync(join(folder, 'shared', 'unit'));
    const ownFiles = ['notes.txt', 'unit/junit.xml', 'unit/results.json'];
    for (const name of ownFiles) writeFileSync(join(folder, 'shared', name), '{}');
    await runInvalidTest('shared');
    for (const name of [...ownFiles, 'baseline/results.json'])
      expect(existsSync(join(folder, 'shared', name)), name).toBe(true);

    await runInvalidTest('shared/unit');
    expect(readFileSync(join(folder, 'shared/unit/junit.xml'), 'utf8')).toBe('{}');
  });

  it("keeps another program's results.json beside the folders of several labs", async () => {
    writeRun('build/a', 'a');
    writeFileSync(join(folder, 'build', 'results.json'), '{}');
    await runInvalidTest('build');
    expect(existsSync(join(folder, 'build', 'results.json'))).toBe(true);
    expect(existsSync(join(folder, 'build', 'a', 'results.json'))).toBe(false);
  });

  it('keeps a report in which --last-failed finds nothing to test', async () => {
    writeRun('sound/a', 'a');
    const sound = join(folder, 'sound');
    await runLab(['test', '--last-failed', sound, '--report', sound], NO_ENGINE);
    expect((await merge('sound')).code).toBe(0);
  });

  it('reads --last-failed before it discards that report', async () => {
    writeRun('again/gone', 'gone', { verdict: 'failed' });
    const again = join(folder, 'again');
    const { stderr } = await runLab(['test', '--last-failed', again, '--report', again], NO_ENGINE);
    expect(stderr).not.toMatch(/incomplete|not a report|nothing to test/);
  });
});

describe('lab report open', () => {
  it('builds its own page in place of one that came with the report, and links no other page', async () => {
    writeRun('page', 'a');
    const page = join(folder, 'page', 'report.html');
    for (const name of ['report.html', 'other.html', 'picture.svg'])
      writeFileSync(join(folder, 'page', name), 'foreign');
    const opened = await runLab(['report', 'open', join(folder, 'page')], NO_ENGINE);
    expect(opened).toMatchObject({ code: 0, stdout: `file://${page}\n` });
    expect(readFileSync(page, 'utf8')).toContain('<title>lvslab test report</title>');
    const data = decodeLayers(readFileSync(page)).join('\n');
    expect(data).toContain('"href":"./lan.pcap"');
    expect(data).not.toMatch(/other\.html|picture\.svg/);
  });

  it('builds the page in the state folder if it cannot replace the one in the report', async () => {
    writeRun('read-only', 'a');
    // Permissions would not stop root.
    mkdirSync(join(folder, 'read-only', 'report.html'));
    const env = { XDG_STATE_HOME: join(folder, 'state') };
    const { stdout } = await runLab(['report', 'open', join(folder, 'read-only')], { env });
    expect(stdout).toContain(`file://${env.XDG_STATE_HOME}/`);
    const data = decodeLayers(readFileSync(new URL(stdout.trim()))).join('\n');
    expect(data).toContain('"href":"./../../../../read-only/lan.pcap"');
  });

  it('fails if there is no report', async () => {
    mkdirSync(join(folder, 'no-results'));
    const env = { XDG_STATE_HOME: join(folder, 'no-state') };
    const open = (...args: string[]) => runLab(['report', 'open', ...args], { env });
    expect(await open()).toMatchObject({ code: 2, stderr: expect.stringContaining('run `lab test LAB` first') });
    expect(await open(join(folder, 'no-results'))).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('no results.json'),
    });
    expect((await open(join(folder, 'nowhere'))).code).toBe(2);
  });
});
