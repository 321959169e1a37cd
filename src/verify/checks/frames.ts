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
