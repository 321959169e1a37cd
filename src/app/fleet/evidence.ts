import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { encodePcap, PcapReader } from '../../core/net/pcap.ts';
import type { Report } from '../../verify/results/report-types.ts';

/** Size limit for each file that a task sends. Captures are filtered before it applies. */
const MAX_FILE_BYTES = 4 * 1024 * 1024;

/** A report file that a task sends to the collector. */
export interface ReportAttachment {
  readonly name: string;
  readonly bytes: Buffer;
}

/**
 * Collects the report files to send, skipping any that are too large. Captures are reduced to the frames that checks
 * refer to, which the HTML report displays. Results and events are sent separately.
 */
export function collectReportAttachments(folder: string, report: Report): readonly ReportAttachment[] {
  const sentSeparately = ['results.json', 'junit.xml', 'events.ndjson'];
  return readdirSync(folder, { withFileTypes: true })
    .filter((e) => e.isFile() && !sentSeparately.includes(e.name))
    .flatMap(({ name }) => {
      const bytes = readFileSync(join(folder, name));
      const content = name.endsWith('.pcap')
        ? filterCaptureByTime(bytes, getReferencedFrameTimesUs(report, name.slice(0, -5)))
        : bytes;
      return content.length <= MAX_FILE_BYTES ? [{ name, bytes: content }] : [];
    });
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
