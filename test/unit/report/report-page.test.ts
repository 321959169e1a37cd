/** Tests the report page against a recorded report with one passing lab and one broken lab. */

import { randomBytes } from 'node:crypto';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterEach, describe, expect, it } from 'vitest';
import { listLabNames } from '../../../src/config/discovery.ts';
import { readLab } from '../../../src/config/read.ts';
import { Failure } from '../../../src/core/errors/failure.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { listStepFaults } from '../../../src/core/model/step.ts';
import type { Diagram, PageData } from '../../../src/report/page/data.ts';
import { buildDiagram, getRoundTripHops } from '../../../src/report/page/diagram.ts';
import { SAVED_LAB_SCHEMA, toRelativeHref } from '../../../src/report/page/lab-page.ts';
import { buildPageData, writeHtml } from '../../../src/report/page/write.ts';
import { redactLab } from '../../../src/verify/results/saved-lab.ts';

const RECORDED_REPORT = 'test/report';
const LIMITS = { maxFileBytes: 64 * 1024, maxSamples: 80_000 };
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

describe('the page of imported files', () => {
  const NAMES = { 'fnat-keepalived': 'cluster', web: '192.168.100.254:80', rs1: '192.168.100.2', rs2: '192.168.100.3' };

  function loadRenamedPage(namesByLab: Readonly<Record<string, object>>): PageData {
    const folder = copyReport();
    for (const [lab, partNames] of Object.entries(namesByLab)) {
      const path = join(folder, lab, 'results.json');
      const report = JSON.parse(readFileSync(path, 'utf8'));
      writeFileSync(path, JSON.stringify({ ...report, table: { ...report.table, partNames } }));
    }
    return loadPage(folder);
  }

  it('has the names of the table in place of the invented ones', () => {
    const { steps, trace, diagram } = getPageLab(loadRenamedPage({ 'fnat-keepalived': NAMES }), 'cluster');
    const { probes, lanes, markers } = requireDefined(trace, 'trace').timeline;
    expect(probes.map(({ service }) => service)).toEqual([NAMES.web]);
    expect(lanes.at(-1)).toMatchObject({ node: NAMES.rs1, subject: `${NAMES.web} on lb2` });
    expect(markers.map(({ text }) => text)).toContain('nginx on 192.168.100.2 is restarted');
    // The page finds the outages and the lost requests of a probe by its service.
    const references = [...steps.flatMap(({ outages }) => outages), ...(trace?.lostRequests.items ?? [])];
    expect(new Set(references.map(({ service }) => service))).toEqual(new Set([NAMES.web]));
    const checks = steps.flatMap((step) => step.checks);
    expect(checks.map(({ expected, actual }) => `${expected} ${actual}`).join()).not.toMatch(/ (rs\d|web)\b/);
    expect(checks.findLast(({ id }) => id === 'fault.effect')?.subject).toBe('lb1 loses power');
    expect(diagram?.boxes.at(-1)).toMatchObject({ name: 'rs2', label: NAMES.rs2 });
    expect(diagram?.paths[0]).toMatchObject({
      title: 'tcp 192.168.100.254:80  fnat, rr',
      request: expect.stringContaining('lb1 or lb2 → 192.168.100.2:80, 192.168.100.3:80, from'),
    });
  });

  it('tells two imports apart by their folders, and does not take them for runs of one lab', () => {
    const { labs } = loadRenamedPage({ 'fnat-keepalived': NAMES, 'dr-one-arm': { 'dr-one-arm': 'cluster' } });
    expect(labs.map(({ name, runs }) => [name, runs])).toEqual([
      ['cluster (dr-one-arm)', undefined],
      ['cluster (fnat-keepalived)', undefined],
    ]);
  });
});

describe('report page data', () => {
  const data = loadPage();

  it('lists every lab in the folder and links to its files', () => {
    expect(data.labs.map((l) => [l.name, l.folder, l.counts.failed])).toEqual([
      ['dr-one-arm', 'dr-one-arm', 4],
      ['fnat-keepalived', 'fnat-keepalived', 0],
    ]);
    expect(getPageCheck(data, 'dr-one-arm', 'dr.bypass').evidence).toEqual([
      { name: 'lan.pcap.gz', detail: expect.stringContaining('frame.number in'), href: './dr-one-arm/lan.pcap.gz' },
    ]);
  });

  it('lists one lab when given the folder of a single lab', () => {
    const [lab, ...others] = loadPage(join(RECORDED_REPORT, 'dr-one-arm')).labs;
    expect([lab?.folder, others]).toEqual(['', []]);
    expect(lab?.files.find((f) => f.name === 'lan.pcap.gz')?.href).toBe('./lan.pcap.gz');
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
    const unstableChecks = [{ check: 'vip.arp web', step: 'web', verdicts: ['failed', 'passed'] }];
    const history = { runs: ['failed', 'passed'], flaky: true, unstableChecks };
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
      Array(11).fill(['rs1', 'lb', '192.168.100.254:80', 'TCP']),
    );
    expect(frames.filter((f) => !f.isUnexpected).map((f) => [f.from, f.to])).toEqual(Array(5).fill(['rs2', 'client']));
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

  it('shows the text of small files', () => {
    const { files } = getPageLab(data, 'fnat-keepalived');
    expect(files.find((f) => f.name === 'log-rs1.txt')?.text).toContain('nginx');
    expect(files.find((f) => f.name === 'lan.pcap.gz')).not.toHaveProperty('text');
  });

  it('lists the software that each node runs, and a proxy as the load balancer', () => {
    const describeDirector = (page: PageData) =>
      getPageLab(page, 'fnat-keepalived').nodes.find((n) => n.name === 'lb1');
    expect(describeDirector(data)).toMatchObject({
      driver: 'kernel LVS',
      software: [expect.stringMatching(/^keepalived /)],
    });
    const folder = copyReport();
    const path = join(folder, 'fnat-keepalived', 'lab.json');
    const lab = JSON.parse(readFileSync(path, 'utf8')) as Lab;
    const nodes = lab.nodes.map((node) => ({ ...node, programs: [{ name: 'nginx' }] }));
    writeFileSync(path, JSON.stringify({ ...lab, nodes, services: [] }));
    expect(describeDirector(loadPage(folder))).toMatchObject({
      driver: 'nginx',
      software: [expect.stringMatching(/^keepalived /), expect.stringMatching(/^nginx /)],
    });
  });

  it('omits the diagram and frames when lab.json is missing', () => {
    const folder = copyReport();
    rmSync(join(folder, 'dr-one-arm', 'lab.json'));
    const lab = getPageLab(loadPage(folder), 'dr-one-arm');
    expect([lab.diagram, lab.steps[0]?.checks.flatMap((c) => c.frames)]).toEqual([undefined, []]);
  });

  it('reads a corrupt capture up to the point of corruption', () => {
    const folder = copyReport();
    const capture = gunzipSync(readFileSync(join(folder, 'dr-one-arm', 'lan.pcap.gz')));
    writeFileSync(join(folder, 'dr-one-arm', 'lan.pcap'), capture.subarray(0, 600));
    const frameCount = getPageCheck(loadPage(folder), 'dr-one-arm', 'dr.bypass').frames.length;
    expect(frameCount).toBeLessThan(16);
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

describe('saved models', () => {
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
});

describe('the trace of a run', () => {
  const data = loadPage();
  const { trace, steps } = getPageLab(data, 'fnat-keepalived');
  const { timeline, lostRequests, tables, serviceViews } = requireDefined(trace, 'trace');
  const killMs = requireDefined(
    timeline.markers.find(({ spec }) => spec === 'kill:lb1'),
    'kill',
  ).timeMs;
  const getMetric = (id: string, name: string) =>
    requireDefined(getPageCheck(data, 'fnat-keepalived', id).metrics[name], name);
  const findLane = (node: string) => timeline.lanes.find((lane) => lane.node === node);

  it('covers the run with its steps, and marks each fault and heal', () => {
    const periods = steps.map(({ period }) => period);
    expect([...periods.map((p) => p?.startMs), timeline.endMs]).toEqual([0, ...periods.map((p) => p?.endMs)]);
    expect(timeline.markers.map(({ kind, spec }) => `${kind} ${spec}`)).toEqual([
      'fault stop:rs1/nginx',
      'heal stop:rs1/nginx',
      'fault kill:lb1',
      'heal kill:lb1',
    ]);
  });

  it('places an outage where the check measured it, and names its cause', () => {
    const outages = steps.at(-1)?.outages;
    expect(outages).toMatchObject([
      { change: 'lb1 loses power', outageMs: getMetric('failover.outage', 'outageMs'), budgetMs: 3687.5 },
      { change: 'lb1 is restarted' },
    ]);
    expect(outages?.[0]?.startMs).toBeCloseTo(killMs + getMetric('failover.outage', 'firstLossMs'), 0);
  });

  it('follows every lost request to the node where it ended', () => {
    const describe = (isAfterKill: boolean) =>
      lostRequests.items
        .filter(({ timeMs, hops }) => hops.length > 0 && timeMs >= killMs === isAfterKill)
        .map(({ hops, outcome }) => `${hops.map(({ from, to }) => `${from}>${to}`).join(' ')}: ${outcome}`);
    const repeat = (id: string, text: string) => Array(getMetric(id, 'lost')).fill(text);
    expect(describe(false)).toEqual(repeat('fault.outage', 'client>lb1 lb1>rs1: The request got no further than rs1.'));
    expect(describe(true)).toEqual(repeat('failover.outage', 'client>lb1: The request got no further than lb1.'));
  });

  it('follows a reply that a director drops', () =>
    expect(getPageLab(data, 'dr-one-arm').trace?.lostRequests.items[0]).toMatchObject({
      hops: [{ to: 'lb' }, { to: 'rs1' }, { to: 'lb', info: expect.stringContaining('SYN ACK') }],
      outcome: 'The reply got no further than lb.',
    }));

  it('shows the change of master', () => {
    expect(findLane('lb1')?.intervals[0]?.endMs).toBe(killMs);
    expect(findLane('lb2')?.intervals).toHaveLength(1);
    expect(findLane('lb2')?.intervals[0]?.endMs).toBe(findLane('lb1')?.intervals[1]?.startMs);
    const { frames } = getPageCheck(data, 'fnat-keepalived', 'failover.master');
    expect([frames.at(-1)?.from, findLane('lb2')?.intervals[0]?.startMs]).toEqual([
      'lb2',
      findLane('lb2')?.advertTimesMs?.[0],
    ]);
    expect(findLane('lb2')?.announcementTimesMs).not.toHaveLength(0);
  });

  it('shows the weights that changed, and each table', () => {
    expect(findLane('rs1')?.intervals.map(({ weight }) => weight)).toEqual([100, 0, 100]);
    expect(findLane('rs2')).toBeUndefined();
    const services = tables[0]?.serviceIndexes.map((index) => serviceViews[index]);
    expect(services).toMatchObject([{ name: 'web', realServers: [{ weight: 100 }, { weight: 100 }] }]);
  });

  it('preserves the start and end of an outage when downsampling', () => {
    const smallPage = buildPageData(RECORDED_REPORT, '', { maxFileBytes: 0, maxSamples: 20 });
    const [all, few] = [trace, getPageLab(smallPage, 'fnat-keepalived').trace].map((t) => {
      const { startDeltasTenthMs = [], lostIndexes = [] } = t?.timeline.probes[0]?.newConnections ?? {};
      const getStart = (index = 0) => startDeltasTenthMs.slice(0, index + 1).reduce((sum, delta) => sum + delta, 0);
      return { count: startDeltasTenthMs.length, edges: [lostIndexes[0], lostIndexes.at(-1)].map(getStart) };
    });
    expect(few?.count).toBeLessThan(all?.count ?? 0);
    expect(few?.edges).toEqual(all?.edges);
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
