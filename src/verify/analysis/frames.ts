import type { FrameRef } from '../../core/events.ts';
import type { Packet } from '../../core/net/packet.ts';

/** Where a packet is in a report's captures. */
type FrameLocation = Pick<Packet, 'segment' | 'timeUs'>;

/** Enough frames to show a pattern while staying readable. */
const MAX_FRAMES = 16;

/** Selects up to `MAX_FRAMES` frames as evidence, preferring the wrong ones, and sorts them by time. */
export function selectEvidenceFrames(
  observed: readonly FrameLocation[],
  wrong: readonly FrameLocation[] = [],
): readonly FrameRef[] {
  const wrongFrames = new Set(wrong);
  const selected = [...wrongFrames, ...observed.filter((p) => !wrongFrames.has(p))].slice(0, MAX_FRAMES);
  return selected
    .map((p) => ({
      segment: p.segment,
      timeUs: p.timeUs,
      ...(wrongFrames.has(p) ? { unexpected: true as const } : {}),
    }))
    .sort((a, b) => a.timeUs - b.timeUs);
}

/** Returns `SEGMENT.pcap (FILTER)` for each segment, with a tshark display filter for exactly these packets. */
export function describeFrames(packets: readonly Pick<Packet, 'segment' | 'frameNumber'>[]): string[] {
  return [...new Set(packets.map((p) => p.segment))].map((segment) => {
    const numbers = new Set(packets.flatMap((p) => (p.segment === segment ? (p.frameNumber ?? []) : [])));
    const sorted = [...numbers].sort((a, b) => a - b);
    const ends = sorted.filter((n) => !numbers.has(n + 1));
    const ranges = sorted.filter((n) => !numbers.has(n - 1)).map((n, i) => (n === ends[i] ? n : `${n}..${ends[i]}`));
    return `${segment}.pcap (frame.number in {${ranges.join(',')}})`;
  });
}

/** Returns the evidence fields of an evaluation that evaluated these packets. */
export function citeFrames(evaluated: readonly Packet[], wrong: readonly Packet[] = []) {
  return { evidence: describeFrames(evaluated), frames: selectEvidenceFrames([...new Set(evaluated)], wrong) };
}
