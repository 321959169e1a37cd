import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { PRIVATE_MODES } from '../../../src/core/util/safe-files.ts';
import { readReportData } from '../../../src/verify/recording/saved-run.ts';
import { Evidence } from '../../../src/verify/results/evidence.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-own-file-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it('writes only inside the report folder despite existing symlinks, FIFOs and files', () => {
  const report = join(folder, 'report');
  const outsideFiles = ['a', 'b'].map((name) => join(folder, name));
  mkdirSync(report);
  for (const file of outsideFiles) writeFileSync(file, 'mine');
  symlinkSync('../a', join(report, 'check.txt'));
  symlinkSync('../b', join(report, 'lan.pcap'));
  symlinkSync('../nothing', join(report, 'log.txt'));
  execFileSync('mkfifo', [join(report, 'results.json')]);
  writeFileSync(join(report, 'events.ndjson'), 'before\n');
  const evidence = new Evidence(report);
  for (const name of ['check.txt', 'log.txt', 'results.json']) evidence.write(name, 'output');
  for (const text of ['one ', 'two']) evidence.appendPacket('lan', Buffer.from(text));
  evidence.append('events.ndjson', 'after\n');
  expect(evidence.writeError).toBeUndefined();
  expect(outsideFiles.map((file) => readFileSync(file, 'utf8'))).toEqual(['mine', 'mine']);
  expect(existsSync(join(folder, 'nothing'))).toBe(false);
  const reportFiles = ['check.txt', 'log.txt', 'results.json', 'lan.pcap', 'events.ndjson'];
  expect(reportFiles.map((name) => readFileSync(join(report, name), 'utf8'))).toEqual([
    'output',
    'output',
    'output',
    'one two',
    'before\nafter\n',
  ]);
});

it('compresses a private file into a private one, which the next run removes', async () => {
  const report = join(folder, 'compressed');
  const evidence = new Evidence(report, undefined, PRIVATE_MODES);
  evidence.appendPacket('lan', Buffer.from('frames'));
  evidence.close();
  await evidence.compress(['lan.pcap']);
  expect(readdirSync(report)).toEqual(['lan.pcap.gz']);
  expect(statSync(join(report, 'lan.pcap.gz')).mode & 0o777).toBe(0o600);
  expect(readReportData(report, 'lan.pcap')?.toString()).toBe('frames');
  new Evidence(report).reset('lan.pcap');
  expect(readdirSync(report)).toEqual(['lan.pcap']);
});
