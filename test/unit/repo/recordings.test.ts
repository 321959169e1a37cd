import { mkdtempSync, readdirSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { sum } from '../../../src/core/util/lists.ts';
import { parseRecording, readReportData, readReportFrames } from '../../../src/verify/recording/saved-run.ts';
import { RECORDINGS_FOLDER, readArchive, VARIANT_RECORDINGS_FOLDER, writeArchive } from '../../support/archive.ts';

const MAX_TOTAL_BYTES = 60e6;

it('keeps all recordings within 60 MB', () => {
  const paths = [RECORDINGS_FOLDER, VARIANT_RECORDINGS_FOLDER, 'test/report'].flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name)),
  );
  const files = paths.map((path) => statSync(path)).filter((stats) => stats.isFile());
  expect(sum(files.map(({ size }) => size))).toBeLessThanOrEqual(MAX_TOTAL_BYTES);
});

it('loses only the checksums of IPv4 and TCP in an archive', () => {
  const report = 'test/report/dr-one-arm';
  const original = {
    entries: parseRecording(String(readReportData(report, 'recording.ndjson'))),
    frames: { lan: [...readReportFrames(report, 'lan.pcap')] },
  };
  const path = join(mkdtempSync(join(tmpdir(), 'lvslab-archive-')), 'run.br');
  const archive = { header: { note: 'two runs' }, runs: [original, original] };
  writeArchive(path, archive);

  const tcpFrames = original.frames.lan.filter(({ bytes }) => bytes.readUInt16BE(12) === 0x0800 && bytes[23] === 6);
  expect(tcpFrames.length).toBeGreaterThan(10);
  for (const { bytes } of tcpFrames) bytes.fill(0, 24, 26).fill(0, 50, 52);
  expect(readArchive(path)).toEqual(archive);
});
