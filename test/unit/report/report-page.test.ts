/** Tests the report page against a recorded report with one passing lab and one broken lab. */

import { randomBytes } from 'node:crypto';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterEach, describe, expect, it } from 'vitest';
import { listLabNames } from '../../../src/config/discovery.ts';
import { readLab } from '../../../src/config/read.ts';
import { Failure } from '../../../src/core/errors/failure.ts';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { listStepFaults } from '../../../src/core/model/step.ts';
import { buildPageData } from '../../../src/report/page/build-page-data.ts';
import type { Diagram, PageData } from '../../../src/report/page/data.ts';
import { buildDiagram } from '../../../src/report/page/diagram.ts';
import { toRelativeHref } from '../../../src/report/page/files.ts';
import { getRoundTripHops } from '../../../src/report/page/paths.ts';
import { SAVED_LAB_SCHEMA } from '../../../src/report/page/schemas.ts';
import { writeHtml } from '../../../src/report/page/write.ts';
import { redactLab } from '../../../src/verify/results/saved-lab.ts';

const RECORDED_REPORT = 'test/report';
const LIMITS = { maxFileBytes: 64 * 1024, maxSamples: 2000 };
const HTML_TEMPLATE = '<main>@@DATA@@</main>';

const folders: string[] = [];
/** Returns a copy of the recorded report, which a test may change. */
function copyReport(): string {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-page-'));
  folders.push(folder);
  cpSync(RECORDED_REPORT, folder, { recursive: true });
  return folder;
}
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true });
});

const loadPage = (folder = RECORDED_REPORT): PageData => buildPageData(folder, '2026-11-30T12:00:00.000Z', LIMITS);
const getPageLab = (data: PageData, name: string) =>
  requireDefined(
    data.labs.find((l) => l.name === name),
    name,
  );
const getPageCheck = (data: PageData, lab: string, id: string) =>
  requireDefined(
    getPageLab(data, lab)
      .steps.flatMap((s) => s.checks)
      .find((c) => c.id === id),
    id,
  );

describe('report page data', () => {
  const data = loadPage();

  it('lists every lab in the folder and links to its files', () => {
    expect(data.labs.map((l) => [l.name, l.folder, l.counts.failed])).toEqual([
      ['dr-one-arm', 'dr-one-arm', 5],
      ['fnat-keepalived', 'fnat-keepalived', 0],
    ]);
    expect(getPageCheck(data, 'dr-one-arm', 'dr.bypass').evidence).toEqual([
      { name: 'lan.pcap', detail: 'tcp.port == 80', href: './dr-one-arm/lan.pcap' },
    ]);
  });

  it('lists one lab when given the folder of a single lab', () => {
    const [lab, ...others] = loadPage(join(RECORDED_REPORT, 'dr-one-arm')).labs;
    expect([lab?.folder, others]).toEqual(['', []]);
    expect(lab?.files.find((f) => f.name === 'lan.pcap')?.href).toBe('./lan.pcap');
  });

  it('distinguishes runs of the same lab by folder', () => {
    const folder = copyReport();
    cpSync(join(folder, 'dr-one-arm'), join(folder, 'again', 'dr-one-arm'), { recursive: true });
    expect(loadPage(folder).labs.map((l) => l.name)).toEqual([
      'dr-one-arm (again/dr-one-arm)',
      'dr-one-arm (dr-one-arm)',
      'fnat-keepalived',
    ]);
  });

  it('marks a lab as flaky if it passed in one run and failed in another', () => {
    const folder = copyReport();
    const file = join(folder, 'fnat-keepalived', 'results.json');
    const unsteady = [{ check: 'vip.arp web', step: 'web', verdicts: ['failed', 'passed'] }];
    const history = { runs: ['failed', 'passed'], flaky: true, unsteady };
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), history }));
    expect(loadPage(folder).labs.map((l) => l.flaky)).toEqual([
      undefined,
      'passed in 1 of 2 runs (failed, passed); vip.arp web: failed, passed',
    ]);
    // With several runs, only the latest is marked as flaky.
    cpSync(join(folder, 'fnat-keepalived'), join(folder, 'again', 'fnat-keepalived'), { recursive: true });
    const later = { ...JSON.parse(readFileSync(file, 'utf8')), started: '2099-01-01T00:00:00.000Z' };
    writeFileSync(file, JSON.stringify(later));
    expect(loadPage(folder).labs.map((l) => [l.name, l.runs, l.flaky !== undefined])).toEqual([
      ['dr-one-arm', undefined, false],
      ['fnat-keepalived (again/fnat-keepalived)', 2, false],
      ['fnat-keepalived (fnat-keepalived)', 2, true],
    ]);
  });

  it('shows a merged report, including labs that have only results left', () => {
    const folder = copyReport();
    const reports = ['dr-one-arm', 'fnat-keepalived'].map(
      (name) => JSON.parse(readFileSync(join(folder, name, 'results.json'), 'utf8')) as object,
    );
    writeFileSync(join(folder, 'results.json'), JSON.stringify(reports));
    rmSync(join(folder, 'dr-one-arm'), { recursive: true });
    const data = loadPage(folder);
    expect(data.labs.map((l) => [l.name, l.folder, l.diagram !== undefined, l.files.length > 0])).toEqual([
      ['dr-one-arm', 'dr-one-arm', false, false],
      ['fnat-keepalived', 'fnat-keepalived', true, true],
    ]);
  });

  it('rejects a merged report that points outside its folder', () => {
    const folder = copyReport();
    const path = join(folder, 'dr-one-arm', 'results.json');
    const report = JSON.parse(readFileSync(path, 'utf8')) as object;
    writeFileSync(path, JSON.stringify([report, { ...report, lab: '../fnat-keepalived' }]));
    expect(() => loadPage(folder)).toThrow(Failure);
  });

  it('gives each check in a step a unique key', () => {
    for (const { steps } of data.labs)
      for (const { checks } of steps) expect(new Set(checks.map((c) => c.key)).size).toBe(checks.length);
  });

  it('shows the frames behind a verdict and marks the offending ones', () => {
    const { frames } = getPageCheck(data, 'dr-one-arm', 'dr.bypass');
    expect(frames.filter((f) => f.isUnexpected).map((f) => [f.from, f.to, f.src, f.protocol])).toEqual(
      Array(3).fill(['rs1', 'lb', '192.168.100.254:80', 'TCP']),
    );
    expect(frames.filter((f) => !f.isUnexpected).map((f) => [f.from, f.to])).toEqual(Array(3).fill(['rs2', 'client']));
    expect(frames[0]?.offsetMs).toBe(0);
    expect(frames.map((f) => f.offsetMs)).toEqual(frames.map((f) => f.offsetMs).sort((a, b) => a - b));
  });

  it('summarizes VRRP and ARP frames', () => {
    expect(getPageCheck(data, 'fnat-keepalived', 'failover.master').frames.at(-1)).toMatchObject({
      from: 'lb2',
      to: 'all',
      protocol: 'VRRPv2',
      info: 'id 123, priority 80, 192.168.100.254',
    });
    expect(getPageCheck(data, 'fnat-keepalived', 'failover.garp').frames[0]).toMatchObject({
      from: 'lb2',
      protocol: 'ARP',
      info: 'gratuitous',
    });
  });

  it('shows service tables, and the text of small files', () => {
    const { tables, files } = getPageLab(data, 'fnat-keepalived');
    expect(tables.map((t) => t.node)).toEqual(['lb1', 'lb2']);
    expect(tables[0]?.services).toEqual([
      {
        name: 'tcp 192.168.100.254:80',
        scheduler: 'rr',
        servers: [
          ['192.168.100.2:80', 'Masq', '100'],
          ['192.168.100.3:80', 'Masq', '100'],
        ],
      },
    ]);
    expect(files.find((f) => f.name === 'log-lb1.txt')?.text).toContain('keepalived');
    expect(files.find((f) => f.name === 'lan.pcap')?.text).toBeUndefined();
  });

  it('omits the diagram and frames when lab.json is missing', () => {
    const folder = copyReport();
    rmSync(join(folder, 'dr-one-arm', 'lab.json'));
    const lab = getPageLab(loadPage(folder), 'dr-one-arm');
    expect([lab.diagram, lab.steps[0]?.checks.flatMap((c) => c.frames)]).toEqual([undefined, []]);
  });

  it('reads a corrupt capture up to the point of corruption', () => {
    const folder = copyReport();
    truncateSync(join(folder, 'dr-one-arm', 'lan.pcap'), 600);
    const frameCount = getPageCheck(loadPage(folder), 'dr-one-arm', 'dr.bypass').frames.length;
    expect(frameCount).toBeLessThan(6);
    writeFileSync(join(folder, 'dr-one-arm', 'lan.pcap'), Buffer.alloc(64, 'x'));
    expect(getPageCheck(loadPage(folder), 'dr-one-arm', 'dr.bypass').frames).toEqual([]);
  });

  it('escapes invisible characters', () => {
    const folder = copyReport();
    const file = join(folder, 'dr-one-arm', 'results.json');
    writeFileSync(file, readFileSync(file, 'utf8').replace('DPVS tutorial', 'DPVS \\u202etutorial\\u001b[2J'));
    expect(getPageLab(loadPage(folder), 'dr-one-arm').source).toContain('DPVS \\u202etutorial\\x1b[2J');
  });

  it('rejects a missing or malformed report', () => {
    const folder = copyReport();
    expect(() => loadPage(join(folder, 'none'))).toThrow(Failure);
    writeFileSync(join(folder, 'dr-one-arm', 'results.json'), '{"lab": 1}');
    expect(() => loadPage(folder)).toThrow(Failure);
  });
});

describe('saved models and tables', () => {
  const loadModel = (name: string) => {
    const parsed = readLab(join('labs', name, 'lab.yaml'));
    if (!parsed.ok) throw new Error(name);
    return parsed.value;
  };

  it.each(listLabNames())('%s: lab.json is read back unchanged', (name) => {
    const saved: unknown = JSON.parse(JSON.stringify(redactLab(loadModel(name))));
    expect(SAVED_LAB_SCHEMA.parse(saved)).toEqual(saved);
  });

  it('omits the configuration of a reload fault from lab.json', () => {
    const lab = loadModel('reload');
    const configFiles = lab.scenario.flatMap(listStepFaults).flatMap((fault) => fault.configFile ?? []);
    expect(configFiles).not.toHaveLength(0);
    const saved = JSON.stringify(redactLab(lab));
    for (const { path, base64 } of configFiles) {
      expect(saved).toContain(path);
      expect(saved).not.toContain(base64);
    }
  });

  it('shows the same page for the old keys of the recorded report as for current keys', () => {
    const name = 'fnat-keepalived';
    const readRecorded = (file: string) => readFileSync(join(RECORDED_REPORT, name, file), 'utf8');
    expect(readRecorded('lab.json')).toContain('"reals"');
    expect(readRecorded('table-lb1.json')).toContain('"reals"');
    const folder = copyReport();
    writeFileSync(join(folder, name, 'lab.json'), JSON.stringify(redactLab(loadModel(name))));
    writeFileSync(
      join(folder, name, 'table-lb1.json'),
      readRecorded('table-lb1.json').replace('"reals"', '"realServers"'),
    );

    const { diagram, steps, tables } = getPageLab(loadPage(folder), name);
    expect(diagram).toBeDefined();
    expect(tables).toHaveLength(2);
    expect(getPageLab(loadPage(), name)).toMatchObject({ diagram, steps, tables });
  });
});

describe('fault timeline', () => {
  const [timeline, ...others] = getPageLab(loadPage(), 'fnat-keepalived').steps.flatMap((s) => s.timelines);

  it('appears once per fault', () => expect([timeline?.title, others]).toEqual(['lb1 killed', []]));

  it('marks the injection at time zero and the heal after it', () =>
    expect(timeline?.markers.filter((m) => m.kind !== 'wait').map((m) => [m.kind, m.text, m.timeMs > 0])).toEqual([
      ['fault', 'lb1 killed', false],
      ['heal', 'lb1 started again', true],
    ]));

  it('shows every lost connection and when the outage occurred', () => {
    const { metrics } = getPageCheck(loadPage(), 'fnat-keepalived', 'failover.outage');
    const [outage] = timeline?.outages ?? [];
    expect(timeline?.probes[0]?.newConnections.lostIndexes.length).toBe(metrics['lost']);
    expect(outage).toMatchObject({
      check: 'failover.outage:web',
      outageMs: metrics['outageMs'],
      budgetMs: 3687.5,
      toleranceMs: 0,
      expected: expect.stringContaining('3 × 1.00 s + (256 − 80)/256 × 1.00 s'),
    });
    expect(outage?.startMs).toBeCloseTo(requireDefined(metrics['firstLossMs'], 'first loss'), 0);
  });

  it('shows the change of master', () => {
    const lanes = Object.fromEntries((timeline?.lanes ?? []).map((l) => [l.node, l]));
    const oldMasterInterval = lanes['lb1']?.activeIntervals[0];
    const newMasterInterval = lanes['lb2']?.activeIntervals[0];
    expect(oldMasterInterval?.endMs).toBeLessThan(100);
    expect(newMasterInterval?.startMs).toBeCloseTo(
      requireDefined(getPageCheck(loadPage(), 'fnat-keepalived', 'failover.master').metrics['firstAdvertMs'], 'advert'),
      0,
    );
    expect(lanes['lb2']?.announcements[0]?.address).toBe('192.168.100.254');
  });

  it('preserves the start and end of an outage when downsampling', () => {
    const smallPage = buildPageData(RECORDED_REPORT, '', { maxFileBytes: 0, maxSamples: 20 });
    const [smallTimeline] = getPageLab(smallPage, 'fnat-keepalived').steps.flatMap((s) => s.timelines);
    const all = timeline?.probes[0]?.newConnections;
    const downsampled = smallTimeline?.probes[0]?.newConnections;
    expect(downsampled?.startDeltasTenthMs.length).toBeLessThan(all?.startDeltasTenthMs.length ?? 0);
    expect(downsampled?.lostIndexes.length).toBeGreaterThan(1);
  });
});

describe('a report with a recording', () => {
  it('has a timeline for each repetition of a fault, and the last table of each director', () => {
    const folder = join(copyReport(), 'fnat-keepalived');
    const path = join(folder, 'results.json');
    const metrics = { outageMs: 200, budgetMs: 300, toleranceMs: 40 };
    const result = { id: 'fault.outage', subject: 'web', step: 'kill', verdict: 'passed', actual: '', metrics };
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), results: [result, result] }));
    const entries = [1e6, 5e6].flatMap((startUs, run) => [
      { kind: 'step', timeUs: startUs, step: 0 },
      { kind: 'fault', timeUs: startUs + 50_000, text: 'lb1 killed', healed: false },
      ...[true, false, false, true].flatMap((ok, n) => {
        const timeUs = startUs + n * 100_000;
        const sample = { kind: 'new', n, at: timeUs, end: timeUs, lag: 0, ok };
        const entry = { kind: 'sample', timeUs, probe: 'probe', node: 'client', service: 'web', sample };
        return [entry, { ...entry, service: 'unaffected', sample: { ...sample, ok: true } }];
      }),
      {
        kind: 'table',
        timeUs: startUs,
        node: 'lb2',
        table: {
          services: [{ protocol: 'tcp', address: '10.0.0.1', port: 80 + run, scheduler: 'rr', realServers: [] }],
        },
      },
      { kind: 'checkpoint', startUs, timeUs: startUs + 400_000, checks: ['fault.outage web'] },
    ]);
    writeFileSync(join(folder, 'recording.ndjson'), entries.map((entry) => `${JSON.stringify(entry)}\n`).join(''));

    const { steps, tables } = getPageLab(loadPage(folder), 'fnat-keepalived');
    expect(steps[0]?.timelines).toMatchObject(
      ['fault.outage:web', 'fault.outage:web:2'].map((check) => ({
        title: 'lb1 killed',
        probes: [{ client: 'client', newConnections: { lostIndexes: [1, 2] } }],
        outages: [{ check, startMs: 50, ...metrics }],
      })),
    );
    expect(tables).toMatchObject([{ node: 'lb2', services: [{ name: 'tcp 10.0.0.1:81' }] }]);
  });
});

describe('lab diagram', () => {
  const diagrams = listLabNames().map((name): [string, Diagram] => {
    const parsed = readLab(join('labs', name, 'lab.yaml'));
    if (!parsed.ok) throw new Error(name);
    return [name, buildDiagram(parsed.value)];
  });

  it.each(diagrams)('%s: nodes stay in bounds and do not overlap other nodes or connectors', (_, diagram) => {
    const { boxes, links, segments, paths } = diagram;
    for (const [i, a] of boxes.entries())
      for (const b of boxes.slice(i + 1))
        expect(
          a.x + a.width <= b.x || b.x + b.width <= a.x || a.y + a.height <= b.y || b.y + b.height <= a.y,
          `${a.name} and ${b.name}`,
        ).toBe(true);
    for (const link of links)
      for (const box of boxes) {
        const top = Math.min(link.from, link.to);
        const bottom = Math.max(link.from, link.to);
        const intersects = link.x > box.x && link.x < box.x + box.width && top < box.y + box.height && bottom > box.y;
        expect(intersects, `${link.node} through ${box.name}`).toBe(false);
      }
    for (const { x, y, width, height } of boxes)
      expect(x >= 0 && y >= 0 && x + width <= diagram.width && y + height <= diagram.height).toBe(true);
    for (const segment of segments) expect(segment.to).toBeGreaterThan(segment.from);
    for (const path of paths) for (const line of path.requests) expect(line.length).toBeGreaterThan(1);
  });
});

describe('report.html', () => {
  it('embeds the page data', () => {
    const folder = copyReport();
    const path = writeHtml(folder, HTML_TEMPLATE);
    const html = readFileSync(path, 'utf8');
    const packed = requireDefined(/<main>([\w+/=]+)<\/main>/.exec(html)?.[1], 'data');
    const embedded = JSON.parse(gunzipSync(Buffer.from(packed, 'base64')).toString()) as PageData;
    expect(embedded.labs).toEqual(loadPage(folder).labs);
    expect(readdirSync(folder)).toContain('report.html');
  });

  it('does not list itself when regenerated in the same folder', () => {
    const folder = copyReport();
    writeHtml(join(folder, 'dr-one-arm'), HTML_TEMPLATE);
    writeHtml(join(folder, 'dr-one-arm'), HTML_TEMPLATE);
    expect(loadPage(join(folder, 'dr-one-arm')).labs[0]?.files.map((f) => f.name)).not.toContain('report.html');
  });

  it('stays below 5 MB by omitting file contents first, with a notice', () => {
    const folder = copyReport();
    for (let i = 0; i < 200; i++)
      writeFileSync(join(folder, 'dr-one-arm', `log-${i}.txt`), randomBytes(45_000).toString('base64'));
    const html = readFileSync(writeHtml(folder, HTML_TEMPLATE), 'utf8');
    expect(html.length).toBeLessThan(5_000_000);
    const packed = requireDefined(/<main>([\w+/=]+)<\/main>/.exec(html)?.[1], 'data');
    const embedded = JSON.parse(gunzipSync(Buffer.from(packed, 'base64')).toString()) as PageData;
    expect(embedded.truncationNotice).toContain('Only files below 8 KiB');
  });

  it('encodes any file name as a relative link', () => {
    expect(toRelativeHref('', 'javascript:alert(1)')).toBe('./javascript%3Aalert(1)');
    expect(toRelativeHref('a b/ü', '"><img src=x>.txt')).toBe('./a%20b/%C3%BC/%22%3E%3Cimg%20src%3Dx%3E.txt');
  });
});

describe('packet path', () => {
  const getHops = (name: string) => {
    const parsed = readLab(join('labs', name, 'lab.yaml'));
    if (!parsed.ok) throw new Error(name);
    const formatHops = (hops: readonly { from: string; segment: string; to: string }[] = []) =>
      hops.map((h) => `${h.from} ${h.segment} ${h.to}`);
    const [first] = getRoundTripHops(parsed.value);
    return { requests: formatHops(first?.requests), replies: formatHops(first?.replies) };
  };

  it('passes through the director in both directions in Full-NAT', () =>
    expect(getHops('fnat-two-arm')).toEqual({
      requests: ['client wan lb', 'lb lan rs1', 'lb lan rs2'],
      replies: ['rs1 lan lb', 'lb wan client', 'rs2 lan lb'],
    }));

  it('ends at the master for a black-box service', () =>
    expect(getHops('haproxy-keepalived')).toEqual({ requests: ['client lan lb1'], replies: ['lb1 lan client'] }));

  it('bypasses the director on the return path in direct routing', () =>
    expect(getHops('dr-two-arm').replies).toEqual(['rs1 lan gw', 'gw wan client', 'rs2 lan gw']));

  it('returns through the director when it is the gateway', () =>
    expect(getHops('dr-gateway').replies.filter((hop) => hop.includes('client'))).toEqual(['lb dmz client']));

  it('follows the member links of the bond that has the address', () =>
    expect(getHops('fnat-bond').requests.slice(0, 2)).toEqual(['client wan switch', 'switch dpdk2 lb']));
});
