import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import type { PacketWalkthrough } from '../../../src/cluster/paths/packet-path.ts';
import { listLabNames } from '../../../src/config/discovery.ts';
import { findLabFile, readLab } from '../../../src/config/read.ts';
import { MODES } from '../../../src/core/model/keywords.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { listServices } from '../../../src/core/model/lookup.ts';
import { formatEndpoint } from '../../../src/core/net/cidr.ts';
import { parsePacket } from '../../../src/core/net/parse-packet.ts';
import { PcapReader } from '../../../src/core/net/pcap.ts';
import {
  buildServiceWalkthroughs,
  buildSnatWalkthrough,
  renderWalkthrough,
} from '../../../src/report/graph/walkthrough.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

function loadValidLab(file: string): Lab {
  const parsed = readLab(file);
  return parsed.ok ? parsed.value : expect.fail(`${file} is invalid`);
}

function traceAll(lab: Lab): readonly PacketWalkthrough[] {
  return [
    ...listServices(lab).flatMap((s) => buildServiceWalkthroughs(lab, s)),
    ...lab.snat.map((rule) => buildSnatWalkthrough(lab, rule)),
  ];
}

const ALL_LABS = listLabNames().map((name) => ({ name, walks: traceAll(loadValidLab(findLabFile(name))) }));
/** Labs that set up routes with custom scripts from their source documents. */
const SCRIPT_ROUTED_LABS = ['dr-host-route'];

/** Summarizes a trace with one line per leg: its nodes, segments, encapsulation and checks. */
function summarizeTrace({ title: head, legs, similarNodes: alike }: PacketWalkthrough): string {
  const legLines = legs.map(({ name, hops, checks: proved }) => {
    const hopLabels = hops.map(
      (h) => `${h.from.node} ${h.segment} ${h.to.node}${h.packet.outer ? ` (${h.packet.outer.kind})` : ''}`,
    );
    return `  ${name}: ${hopLabels.join(', ')} [${proved.map((p) => p.id).join(' ')}]`;
  });
  return [`${head}${alike.length > 0 ? ` and ${alike.length} more` : ''}`, ...legLines].join('\n');
}

describe('packet traces of the bundled labs', () => {
  it('cover services in every mode and SNAT rules, with both IPVS and DPVS', () => {
    const text = ALL_LABS.flatMap(({ walks }) => walks.map(renderWalkthrough)).join('\n');
    for (const mode of [...MODES, 'snat', 'black box']) expect(text).toContain(`, ${mode}`);
    for (const driver of ['(ipvs, ', '(dpvs, ']) expect(text).toContain(driver);
    expect(text).not.toMatch(/undefined|\(\)| {2}on /);
  });

  it.each(ALL_LABS)('are complete for $name: every hop has interfaces and every leg has a check', ({ name, walks }) => {
    for (const { title: head, legs } of walks) {
      for (const leg of legs) {
        const label = `${head}: ${leg.name}`;
        expect(leg.checks.length, label).toBeGreaterThan(0);
        if (!SCRIPT_ROUTED_LABS.includes(name)) expect(leg.open, label).toBeUndefined();
        for (const { from, to, segment } of leg.hops)
          expect([from, to].flatMap((e) => [e.node, e.link, e.mac]).concat(segment), label).not.toContain('');
        // Each hop starts where the previous one ended.
        for (const [i, hop] of leg.hops.entries())
          if (i > 0) expect(hop.from.node, label).toBe(leg.hops[i - 1]?.to.node);
      }
      const hops = legs.flatMap((leg) => leg.hops);
      // The trace ends where it began, unless the protocol is one-way.
      const hasResponse = legs.some((leg) => leg.direction === 'reply');
      expect(hasResponse, head).toBe(!head.startsWith('logs: '));
      if (hasResponse && !SCRIPT_ROUTED_LABS.includes(name))
        expect(hops.at(-1)?.to.node, head).toBe(hops[0]?.from.node);
    }
  });

  it('match the snapshot', async () => {
    const lines = ALL_LABS.flatMap(({ name, walks }) => [`# ${name}`, ...walks.map(summarizeTrace)]);
    await expect(`${lines.join('\n')}\n`).toMatchFileSnapshot('packet-traces.txt');
  });
});

describe('recorded contracts', () => {
  const folder = 'test/unit/report/captures';
  const passingRecordings = readdirSync(folder);

  it.each(passingRecordings)('%s: every hop matches a captured frame', (name) => {
    const lab = loadValidLab(join(folder, name, 'lab.yaml'));
    const packets = lab.segments.flatMap((s) =>
      new PcapReader()
        .push(gunzipSync(readFileSync(join(folder, name, `${s.name}.pcap.gz`))))
        .map((frame) => parsePacket(frame, s.name)),
    );
    for (const { title: head, legs } of traceAll(lab))
      for (const { hops } of legs)
        for (const { from, to, segment, packet } of hops) {
          const found = packets.find(
            (p) =>
              (p.kind === 'tcp' || p.kind === 'udp') &&
              [p.segment, p.srcMac, p.dstMac].join() === [segment, from.mac, to.mac].join() &&
              [p.src, formatEndpoint(p.src, p.srcPort)].includes(packet.src) &&
              [p.dst, formatEndpoint(p.dst, p.dstPort)].includes(packet.dst) &&
              `${p.outer?.src} ${p.outer?.dst}` === `${packet.outer?.src} ${packet.outer?.dst}`,
          );
          expect(found, `${head}: ${from.node} → ${to.node}: ${packet.src} → ${packet.dst}`).toBeDefined();
        }
  });

  it('cover every mode', () => {
    expect(new Set(passingRecordings.map((name) => name.split('-')[0]))).toEqual(new Set(MODES));
  });
});

describe('sequence diagram', () => {
  it('has a column for each node and an arrow for each hop', () => {
    const lab = loadValidLab(findLabFile('dr-two-arm'));
    expect(
      renderWalkthrough(traceAll(lab)[0] ?? expect.fail())
        .split('\n')
        .slice(0, 8),
    ).toEqual([
      'web: tcp 10.0.0.100:80, dr, to rs1',
      '  also applies to rs2 (192.168.100.3)',
      '',
      'client      lb          rs1         gw',
      '│─── 1 ────▶│           │           │             10.0.0.48 → 10.0.0.100:80',
      '│           │─── 2 ────▶│           │             10.0.0.48 → 10.0.0.100:80',
      '│           │           │─── 3 ────▶│             10.0.0.100:80 → 10.0.0.48',
      '│◀──────────┼─── 4 ─────┼───────────│             10.0.0.100:80 → 10.0.0.48',
    ]);
  });
});

describe('a NAT reply that bypasses the director', () => {
  it('is explained and ends the trace', () => {
    const file = `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services: { web: { vip: 10.0.0.100, port: 80, mode: nat, reals: { rs: 1 } } }
`;
    const [walk] = traceAll(labFromYaml(file));
    expect(walk?.legs.map((l) => l.name)).toEqual(['request', 'forwarded', 'reply']);
    expect(walk?.legs.at(-1)?.action).toMatch(
      /bypassing lb, so the source is not rewritten to 10\.0\.0\.100:80: c has no connection to 10\.0\.0\.3:80/,
    );
    const [manual] = traceAll(labFromYaml(file.replace('lan: 10.0.0.3', 'lan: 10.0.0.3, manual: true')));
    expect(manual?.legs.map((l) => l.name)).toEqual(['request', 'forwarded', 'reply', 'answer']);
  });
});
