import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { encodePcap, PcapReader } from '../../core/net/pcap.ts';
import { toExcerptName } from '../../report/page/packets.ts';
import type { Report } from '../../verify/results/report-types.ts';
import { MAX_ATTACHMENT_BYTES, packFile } from './protocol.ts';

/** Limit on the packed size of a task's files. Kubernetes rotates a container's log at 10 MiB by default. */
const MAX_PACKED_BYTES = 8 * 1024 * 1024;
const SENT_SEPARATELY = ['results.json', 'junit.xml', 'events.ndjson'];

/** A packed report file that a task sends to the collector. */
export interface ReportAttachment {
  readonly name: string;
  readonly gz: string;
}

/**
 * Packs the report files of all attempts, and lists those that do not fit. Captures have the lowest priority: one that
 * does not fit is reduced to the frames that checks refer to, which is enough for the HTML report but not for a replay.
 */
export function collectReportAttachments(
  folder: string,
  report: Report,
  maxPackedBytes = MAX_PACKED_BYTES,
): { readonly attachments: readonly ReportAttachment[]; readonly omitted: readonly string[] } {
  const files = [report, ...(report.attempts ?? [])].flatMap((attempt, i) => {
    const prefix = i === 0 ? '' : `attempt-${i}/`;
    return readdirSync(join(folder, prefix), { withFileTypes: true })
      .filter((entry) => entry.isFile() && !SENT_SEPARATELY.includes(prefix + entry.name))
      .map(({ name }) => ({ attempt, name: prefix + name, isCapture: name.endsWith('.pcap') }));
  });
  const attachments: ReportAttachment[] = [];
  const omitted: string[] = [];
  let remainingBytes = maxPackedBytes;
  const tryAttach = (name: string, bytes: Buffer) => {
    if (bytes.length > MAX_ATTACHMENT_BYTES) return false;
    const gz = packFile(bytes);
    if (gz.length > remainingBytes) return false;
    remainingBytes -= gz.length;
    attachments.push({ name, gz });
    return true;
  };
  for (const { attempt, name, isCapture } of files.sort((a, b) => Number(a.isCapture) - Number(b.isCapture))) {
    const bytes = readFileSync(join(folder, name));
    if (tryAttach(name, bytes)) continue;
    omitted.push(name);
    if (isCapture)
      tryAttach(
        toExcerptName(name),
        filterCaptureByTime(bytes, getReferencedFrameTimesUs(attempt, basename(name, '.pcap'))),
      );
  }
  return { attachments, omitted };
}

/** Returns the timestamps of the frames on a segment that checks refer to. */
function getReferencedFrameTimesUs(report: Report, segment: string): ReadonlySet<number> {
  const refs = report.results.flatMap((r) => r.frames ?? []);
  return new Set(refs.filter((ref) => ref.segment === segment).map((ref) => ref.timeUs));
}

/** Returns a pcap containing only the frames with these timestamps. */
export function filterCaptureByTime(capture: Buffer, timesUs: ReadonlySet<number>): Buffer {
  if (capture.length === 0) return capture;
  return encodePcap(new PcapReader().push(capture).filter(({ timeUs }) => timesUs.has(timeUs)));
}
