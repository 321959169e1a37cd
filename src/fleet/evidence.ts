import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PcapReader, pcapOf } from '../net/pcap.ts';
import type { Report } from '../report/report-types.ts';

/** Maximum size of a file that a task sends, in bytes: a capture is reduced before. */
const MOST_BYTES = 4 * 1024 * 1024;

/** A file of a report's folder, as it is sent. */
export interface SentFile {
  readonly name: string;
  readonly bytes: Buffer;
}

/**
 * Returns the files of a report's folder as a task sends them: of captures only the frames that checks name, so that the
 * report's page shows them; of others what is not too large. Results and events are told by themselves.
 */
export function filesToSend(folder: string, report: Report): readonly SentFile[] {
  const sentAlone = ['results.json', 'junit.xml', 'events.ndjson'];
  return readdirSync(folder, { withFileTypes: true })
    .filter((e) => e.isFile() && !sentAlone.includes(e.name))
    .flatMap(({ name }) => {
      const bytes = readFileSync(join(folder, name));
      const sent = name.endsWith('.pcap') ? namedFrames(bytes, timesIn(report, name.slice(0, -5))) : bytes;
      return sent.length <= MOST_BYTES ? [{ name, bytes: sent }] : [];
    });
}

/** Returns the times of the frames of a segment that checks name, in microseconds. */
function timesIn(report: Report, segment: string): ReadonlySet<number> {
  const refs = report.results.flatMap((r) => r.frames ?? []);
  return new Set(refs.filter((ref) => ref.segment === segment).map((ref) => ref.timeUs));
}

/** Returns a capture with those of its frames that were captured at these times, in microseconds. */
export function namedFrames(capture: Buffer, times: ReadonlySet<number>): Buffer {
  if (capture.length === 0) return capture;
  return pcapOf(new PcapReader().push(capture).filter(({ at }) => times.has(at)));
}
