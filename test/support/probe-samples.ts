import type { RecordingEntry } from '../../src/verify/recording/entries.ts';
import type { ProbeSample } from '../../src/verify/recording/probe-sample.ts';
import { collectorEntry } from './recording.ts';

/** Changes the sample that starts at a time. */
export type SampleEdit = (timeMs: number) => Partial<ProbeSample>;

/** Makes the requests from `fromMs` up to `toMs` time out, or only one every `everyMs`. */
export function loseRequests(fromMs: number, toMs = Infinity, everyMs = 25): SampleEdit {
  return (ms) =>
    ms >= fromMs && ms < toMs && ms % everyMs === 0 ? { ok: false, why: 'timeout', end: 1000 * (ms + 800) } : {};
}

/** Builds what a probe on "client" has reported by `nowMs`: a request to "web" every 25 ms, which rs1 and rs2 serve in turn. */
export function buildProbeEntries(probe: string, nowMs: number, ...edits: readonly SampleEdit[]): RecordingEntry[] {
  const samples = Array.from({ length: nowMs / 25 }, (_, i): ProbeSample => {
    const sample = {
      kind: 'new',
      n: i + 1,
      at: 25_000 * i,
      end: 25_000 * i + 2000,
      lag: 0,
      ok: true,
      port: 10_000 + i,
    };
    return Object.assign(sample, { server: `rs${1 + (i % 2)}` }, ...edits.map((edit) => edit(25 * i)));
  });
  const reported = samples.filter((s) => s.end <= 1000 * nowMs).sort((a, b) => a.end - b.end);
  return [collectorEntry(probe, 'client', 'started'), ...reported.map((sample) => sampleEntry(probe, sample))];
}

export function sampleEntry(probe: string, sample: ProbeSample): RecordingEntry {
  return { kind: 'sample', timeUs: sample.end, probe, service: 'web', node: 'client', sample };
}

/** Returns the text of a lab with one director and two real servers. */
export function renderProbedLab(scenario: string, serviceKeys = 'scheduler: rr, reals: { rs1: 1, rs2: 1 }'): string {
  return `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs1: { kind: realserver, lan: 10.0.0.2 }
  rs2: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, ${serviceKeys} }
scenario: [${scenario}]
`;
}

/** Builds the table of that lab's director. */
export function buildProbedTable(...weights: readonly number[]) {
  const row = { port: 80, forward: 'Route', activeConnections: 0, inactiveConnections: 0 };
  const realServers = weights.map((weight, i) => ({ ...row, address: `10.0.0.${i + 2}`, weight }));
  return { services: [{ protocol: 'tcp', address: '10.0.0.100', port: 80, scheduler: 'rr', flags: [], realServers }] };
}
