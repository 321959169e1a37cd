import { copyFileSync, cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { z } from 'zod';
import { readLab } from '../../src/config/read.ts';
import type { Lab } from '../../src/core/model/lab.ts';
import { describeMacOwner, getService } from '../../src/core/model/lookup.ts';
import type { Service } from '../../src/core/model/service.ts';
import type { Packet } from '../../src/core/net/packet.ts';
import { parsePacket } from '../../src/core/net/parse-packet.ts';
import { PcapReader } from '../../src/core/net/pcap.ts';
import type { CheckSpec } from '../../src/verify/checks/check.ts';
import { buildModeChecks } from '../../src/verify/checks/mode.ts';
import { buildNetworkErrorChecks } from '../../src/verify/checks/network-errors.ts';
import { buildReachabilityCheck } from '../../src/verify/checks/reachability.ts';
import { buildRoundRobinChecks } from '../../src/verify/checks/scheduler.ts';
import type { Testbed } from '../../src/verify/checks/testbed.ts';
import { buildTraffic, mergeTraffic, type Traffic } from '../../src/verify/checks/traffic.ts';

/** Recorded contracts of intact and broken labs, with their packet captures and verdicts. */
export const RECORDINGS_FOLDER = 'test/recorded';

/** The verdicts of the recorded checks. */
const verdictsSchema = z.array(z.object({ id: z.string(), verdict: z.enum(['passed', 'failed']), actual: z.string() }));
type Verdicts = z.infer<typeof verdictsSchema>;

const batchSchema = z.strictObject({
  words: z.string(),
  from: z.number(),
  to: z.number(),
  directors: z.array(z.string()),
});

/** Returns the contract checks that depend only on captured traffic. */
function buildReplayableChecks(lab: Lab, service: Service, traffic: () => Promise<Traffic>): readonly CheckSpec[] {
  const sendAgain = () => Promise.reject(new Error('a recorded contract cannot resend traffic'));
  return [
    ...buildModeChecks(lab, service, traffic),
    buildReachabilityCheck(lab, service, traffic),
    ...buildNetworkErrorChecks(lab, service.name, { traffic, sendAgain }),
    ...buildRoundRobinChecks(lab, service, traffic),
  ];
}

/**
 * Saves the first contract in a report as a recording: the lab file and its supporting files, captures, requests and
 * the verdicts of the replayable checks. Returns false if the report has no such contract.
 */
export function saveRecording(report: string, labFile: string, serviceName: string, name: string): boolean {
  const reportFiles = readdirSync(report);
  const batchFiles = reportFiles.filter((f) =>
    /^(traffic|requests)-1-contract(-(?!again|more)[\w-]+)?\.(json|txt)$/.test(f),
  );
  const loaded = readLab(labFile);
  if (batchFiles.length === 0 || !loaded.ok) return false;
  const replayableIds = buildReplayableChecks(loaded.value, getService(loaded.value, serviceName), () =>
    Promise.reject(new Error()),
  ).map((c) => c.id);
  const { results } = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as {
    results: (Verdicts[number] & { subject: string; verdict: string })[];
  };
  const verdicts = verdictsSchema.safeParse(
    results
      .filter((r) => r.subject === serviceName && replayableIds.includes(r.id) && !r.actual.includes('; then '))
      .map(({ id, verdict, actual }) => ({ id, verdict, actual })),
  );
  if (!verdicts.success) return false;
  const folder = join(RECORDINGS_FOLDER, name);
  mkdirSync(folder, { recursive: true });
  for (const f of readdirSync(dirname(labFile)).filter((f) => f !== `${basename(labFile)}-report`))
    cpSync(join(dirname(labFile), f), join(folder, f), { recursive: true });
  for (const f of batchFiles) copyFileSync(join(report, f), join(folder, f));
  for (const f of reportFiles.filter((f) => f.endsWith('.pcap')))
    writeFileSync(join(folder, `${f}.gz`), gzipSync(readFileSync(join(report, f)), { level: 9 }));
  writeFileSync(
    join(folder, 'verdicts.json'),
    `${JSON.stringify({ service: serviceName, verdicts: verdicts.data }, null, 1)}\n`,
  );
  return true;
}

/** The original verdicts of a recorded contract, and a function that evaluates it again. */
export interface RecordedContract {
  readonly verdicts: Verdicts;
  readonly replay: () => Promise<Verdicts>;
}

/** Reads a recorded contract. Throws if its lab file is no longer valid. */
export function loadRecording(name: string): RecordedContract {
  const folder = join(RECORDINGS_FOLDER, name);
  const loaded = readLab(join(folder, 'lab.yaml'));
  if (!loaded.ok) throw new Error(`${folder}: the lab file is invalid`);
  const lab = loaded.value;
  const saved = JSON.parse(readFileSync(join(folder, 'verdicts.json'), 'utf8')) as {
    service: string;
    verdicts: unknown;
  };
  const verdicts = verdictsSchema.parse(saved.verdicts);
  const service = getService(lab, saved.service);
  const packets = lab.segments
    .flatMap(({ name: segment }) => readRecordedPackets(folder, segment))
    .sort((a, b) => a.timeUs - b.timeUs);
  const batches = readdirSync(folder)
    .filter((f) => f.startsWith('traffic-'))
    .map((f) => ({ f, batch: batchSchema.parse(JSON.parse(readFileSync(join(folder, f), 'utf8'))) }))
    .sort((a, b) => a.batch.from - b.batch.from)
    .map(({ f, batch }): Traffic => {
      const file = f.replace('traffic-', 'requests-').replace('.json', '.txt');
      const batchPackets = packets.filter((p) => p.timeUs >= batch.from && p.timeUs <= batch.to);
      return {
        ...buildTraffic(lab, service, batch, {
          output: readFileSync(join(folder, file), 'utf8'),
          packets: batchPackets,
        }),
        evidence: [file],
      };
    });
  const [first, ...rest] = batches;
  if (!first) throw new Error(`${folder}: no traffic`);
  const traffic = mergeTraffic(first, rest);
  const testbed = {
    lab,
    describeMac: (mac: string) => describeMacOwner(lab, mac),
    capture: { latestTimeUs: 0 },
    stalls: { describeWorstSince: () => Promise.resolve(undefined) },
  } as unknown as Testbed;
  const ids = verdicts.map((v) => v.id);
  return {
    verdicts,
    replay: async () => {
      const checks = buildReplayableChecks(lab, getService(lab, saved.service), () => Promise.resolve(traffic));
      return Promise.all(
        checks
          .filter((c) => ids.includes(c.id))
          .map(async (c) => {
            const { ok, actual } = await c.observe(testbed);
            return { id: c.id, verdict: ok ? ('passed' as const) : ('failed' as const), actual };
          }),
      );
    },
  };
}

/** Returns the packets of a segment of a recorded contract. */
export function readRecordedPackets(folder: string, segment: string): readonly Packet[] {
  const file = join(folder, `${segment}.pcap.gz`);
  if (!existsSync(file)) return [];
  return new PcapReader().push(gunzipSync(readFileSync(file))).map((frame) => parsePacket(frame, segment));
}
