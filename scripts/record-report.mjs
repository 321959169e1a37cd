// Usage: node scripts/record-report.mjs
// Records test/report again: one lab that passes and one that is broken. Needs a build and a container engine.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { parse, stringify } from 'yaml';

const EDITS = {
  'fnat-keepalived': (lab) => {
    lab.scenario = lab.scenario.filter((step) => !step.check);
  },
  'dr-one-arm': (lab) => {
    // rs1 replies through the director, which drops a packet that has its own VIP as the source.
    lab.nodes.rs1.routes = { '192.168.100.46': '192.168.100.1' };
  },
};
const PCAP_HEADER_BYTES = 24;
const FRAME_HEADER_BYTES = 16;

/** Drops the IPv4 TCP segments without SYN or RST that no check refers to. The page does not show them. */
function trimCapture(pcap, referencedTimesUs) {
  const parts = [pcap.subarray(0, PCAP_HEADER_BYTES)];
  for (let start = PCAP_HEADER_BYTES; start < pcap.length;) {
    const end = start + FRAME_HEADER_BYTES + pcap.readUInt32LE(start + 8);
    const frame = pcap.subarray(start + FRAME_HEADER_BYTES, end);
    const isData = frame.readUInt16BE(12) === 0x0800 && frame[23] === 6 && (frame[47] & 0x06) === 0;
    const timeUs = 1e6 * pcap.readUInt32LE(start) + pcap.readUInt32LE(start + 4);
    if (!isData || referencedTimesUs.has(timeUs)) parts.push(pcap.subarray(start, end));
    start = end;
  }
  return Buffer.concat(parts);
}

for (const [name, edit] of Object.entries(EDITS)) {
  const work = mkdtempSync(join(tmpdir(), 'lvslab-record-'));
  const lab = parse(readFileSync(join('labs', name, 'lab.yaml'), 'utf8'));
  edit(lab);
  writeFileSync(join(work, 'lab.yaml'), stringify(lab));
  const args = ['test', './lab.yaml', '--clock', 'virtual', '--evidence', 'all', '--report', 'report'];
  spawnSync(resolve('bin/lab'), args, { cwd: work, stdio: 'inherit' });

  const read = (file) => readFileSync(join(work, 'report', file));
  const report = JSON.parse(read('results.json'));
  const referencedTimesUs = new Set(report.results.flatMap((result) => result.frames ?? []).map((f) => f.timeUs));
  const files = {
    'results.json': JSON.stringify(report),
    'lab.json': read('lab.json'),
    'log-rs1.txt': read('log-rs1.txt'),
    'recording.ndjson.gz': gzipSync(read('recording.ndjson'), { level: 9 }),
    'lan.pcap.gz': gzipSync(trimCapture(read('lan.pcap'), referencedTimesUs), { level: 9 }),
  };
  const folder = join('test/report', name);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  for (const [file, content] of Object.entries(files)) writeFileSync(join(folder, file), content);
  rmSync(work, { recursive: true });
}
