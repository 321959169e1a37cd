import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { encodePcap, PcapReader } from '../../core/net/pcap.ts';
import { copyRestricted } from '../../core/util/safe-files.ts';
import { toExcerptName } from '../../report/page/frames.ts';
import type { Report } from '../../verify/results/history.ts';
import { MAX_ATTACHMENT_BYTES, packFile } from './protocol.ts';

/** Copies the captures of a report folder, and returns a message for the user. A failure does not affect the verdict. */
export function saveFullCaptures(folder: string, lab: string, target: string) {
  try {
    mkdirSync(join(target, lab), { recursive: true });
    for (const name of readdirSync(folder).filter((file) => file.endsWith('.pcap')))
      copyRestricted(join(folder, name), join(target, lab, name));
    return { text: `full captures of ${lab}: ${join(target, lab)}`, failed: false };
  } catch (error) {
    return { text: `could not save the full captures of ${lab}: ${(error as Error).message}`, failed: true };
  }
}

/** Limit on the packed size of a task's files. Kubernetes rotates a container's log at 10 MiB by default. */
const MAX_PACKED_BYTES = 8 * 1024 * 1024;
const SENT_SEPARATELY = ['results.json', 'junit.xml', 'events.ndjson'];

/**
 * Packs the report files of all attempts, and lists those that do not fit. Captures have the lowest priority: one that
 * does not fit is reduced to the frames that checks refer to, which is enough for the HTML report but not for a replay.
 */
export function collectReportAttachments(folder: string, report: Report, maxPackedBytes = MAX_PACKED_BYTES) {
  const files = [report, ...(report.attempts ?? [])].flatMap((attempt, i) => {
    const prefix = i === 0 ? '' : `attempt-${i}/`;
    return readdirSync(join(folder, prefix), { withFileTypes: true })
      .filter((entry) => entry.isFile() && !SENT_SEPARATELY.includes(prefix + entry.name))
      .map(({ name }) => ({ attempt, name: prefix + name, isCapture: name.endsWith('.pcap') }));
  });
  const attachments: { readonly name: string; readonly gz: string }[] = [];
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
    if (!isCapture) continue;
    const frames = attempt.results.flatMap((r) => r.frames ?? []).filter((f) => f.segment === basename(name, '.pcap'));
    tryAttach(toExcerptName(name), filterCaptureByTime(bytes, new Set(frames.map(({ timeUs }) => timeUs))));
  }
  return { attachments, omitted };
}

/** Returns a pcap containing only the frames with these timestamps. */
export function filterCaptureByTime(capture: Buffer, timesUs: ReadonlySet<number>): Buffer {
  if (capture.length === 0) return capture;
  return encodePcap(new PcapReader().push(capture).filter(({ timeUs }) => timesUs.has(timeUs)));
}
