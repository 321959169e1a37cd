import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { PacketWalkthrough } from '../../src/graph/packet-path.ts';
import { snatWalk, walksOf } from '../../src/graph/walk.ts';
import { walkText } from '../../src/graph/walk-text.ts';
import { labNames } from '../../src/lab/names.ts';
import { findLabFile, readLab } from '../../src/lab/read.ts';
import type { Lab } from '../../src/model/lab.ts';
import { MODES } from '../../src/model/words.ts';
import { endpoint } from '../../src/net/cidr.ts';
import { packetsOf, RECORDED } from '../recorded.ts';
import { labOf } from './lab.ts';

function lab(file: string): Lab {
  const read = readLab(file);
  return read.ok ? read.value : expect.fail(`${file} is invalid`);
}

function walksIn(of: Lab): readonly PacketWalkthrough[] {
  return [...of.services.flatMap((s) => walksOf(of, s)), ...of.snat.map((rule) => snatWalk(of, rule))];
}

const ALL = labNames().map((name) => ({ name, walks: walksIn(lab(findLabFile(name))) }));
/** Labs that set up routes with custom scripts from their source documents. */
const BY_SCRIPT = ['dr-host-route'];

/** Summarizes a trace with one line per leg: its nodes, segments, encapsulation and checks. */
function short({ title: head, legs, similarNodes: alike }: PacketWalkthrough): string {
  const way = legs.map(({ name, hops, checks: proved }) => {
    const each = hops.map(
      (h) => `${h.from.node} ${h.segment} ${h.to.node}${h.packet.outer ? ` (${h.packet.outer.kind})` : ''}`,
    );
    return `  ${name}: ${each.join(', ')} [${proved.map((p) => p.id).join(' ')}]`;
  });
  return [`${head}${alike.length > 0 ? ` and ${alike.length} more` : ''}`, ...way].join('\n');
}

describe('packet traces of the bundled labs', () => {
  it('cover services in every mode and SNAT rules, with both IPVS and DPVS', () => {
    const words = ALL.flatMap(({ walks }) => walks.map(walkText)).join('\n');
    for (const mode of [...MODES, 'snat']) expect(words).toContain(`, ${mode}`);
    for (const driver of ['(ipvs, ', '(dpvs, ']) expect(words).toContain(driver);
    expect(words).not.toMatch(/undefined|\(\)| {2}on /);
  });

  it.each(ALL)('are complete for $name: every hop has interfaces and every leg has a check', ({ name, walks }) => {
    for (const { title: head, legs } of walks) {
      for (const leg of legs) {
        const what = `${head}: ${leg.name}`;
        expect(leg.checks.length, what).toBeGreaterThan(0);
        if (!BY_SCRIPT.includes(name)) expect(leg.open, what).toBeUndefined();
        for (const { from, to, segment } of leg.hops)
          expect([from, to].flatMap((e) => [e.node, e.link, e.mac]).concat(segment), what).not.toContain('');
        // Each hop starts where the previous one ended.
        for (const [i, hop] of leg.hops.entries())
          if (i > 0) expect(hop.from.node, what).toBe(leg.hops[i - 1]?.to.node);
      }
      const hops = legs.flatMap((leg) => leg.hops);
      // The trace ends where it began, unless the protocol is one-way.
      const answered = legs.some((leg) => leg.direction === 'back');
      expect(answered, head).toBe(!head.startsWith('logs: '));
      if (answered && !BY_SCRIPT.includes(name)) expect(hops.at(-1)?.to.node, head).toBe(hops[0]?.from.node);
    }
  });

  it('match the snapshot', async () => {
    const lines = ALL.flatMap(({ name, walks }) => [`# ${name}`, ...walks.map(short)]);
    await expect(`${lines.join('\n')}\n`).toMatchFileSnapshot('walks.txt');
  });
});

describe('recorded contracts', () => {
  const whole = readdirSync(RECORDED).filter((name) => labNames().includes(name.replace(/^[a-z]+-/, '')));

  it.each(whole)('%s: every hop matches a captured frame', (name) => {
    const of = lab(join(RECORDED, name, 'lab.yaml'));
    const packets = of.segments.flatMap((s) => packetsOf(join(RECORDED, name), s.name));
    for (const { title: head, legs } of walksIn(of))
      for (const { hops } of legs)
        for (const { from, to, segment, packet } of hops) {
          const found = packets.find(
            (p) =>
              (p.kind === 'tcp' || p.kind === 'udp') &&
              [p.segment, p.srcMac, p.dstMac].join() === [segment, from.mac, to.mac].join() &&
              [p.src, endpoint(p.src, p.srcPort)].includes(packet.src) &&
              [p.dst, endpoint(p.dst, p.dstPort)].includes(packet.dst) &&
              `${p.outer?.src} ${p.outer?.dst}` === `${packet.outer?.src} ${packet.outer?.dst}`,
          );
          expect(found, `${head}: ${from.node} → ${to.node}: ${packet.src} → ${packet.dst}`).toBeDefined();
        }
  });

  it('cover every mode', () => {
    expect(new Set(whole.map((name) => name.split('-')[0]))).toEqual(new Set(MODES));
  });
});

describe('sequence diagram', () => {
  it('has a column for each node and an arrow for each hop', () => {
    const of = lab(findLabFile('dr-two-arm'));
    expect(
      walkText(walksIn(of)[0] ?? expect.fail())
        .split('\n')
        .slice(0, 8),
    ).toEqual([
      'web: tcp 10.0.0.100:80, dr, to rs1',
      '  the same to rs2 (192.168.100.3)',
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
    const [walk] = walksIn(labOf(file));
    expect(walk?.legs.map((l) => l.name)).toEqual(['request', 'forwarded', 'reply']);
    expect(walk?.legs.at(-1)?.action).toMatch(
      /past lb, which cannot put back 10\.0\.0\.100:80: c never asked 10\.0\.0\.3:80/,
    );
    const [manual] = walksIn(labOf(file.replace('lan: 10.0.0.3', 'lan: 10.0.0.3, manual: true')));
    expect(manual?.legs.map((l) => l.name)).toEqual(['request', 'forwarded', 'reply', 'answer']);
  });
});
