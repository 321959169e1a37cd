import type { FrameRef } from '../events.ts';
import type { Packet } from '../net/packet.ts';

/** Where a packet is in a report's captures. */
type FrameLocation = Pick<Packet, 'segment' | 'at'>;

/** Enough frames to show a pattern while staying readable. */
const MOST = 16;

/** Selects up to `MAX_FRAMES` frames as evidence, preferring the wrong ones, and sorts them by time. */
export function framesOf(seen: readonly FrameLocation[], wrong: readonly FrameLocation[] = []): readonly FrameRef[] {
  const bad = new Set(wrong);
  const named = [...bad, ...seen.filter((p) => !bad.has(p))].slice(0, MOST);
  return named
    .map((p) => ({ segment: p.segment, timeUs: p.at, ...(bad.has(p) ? { unexpected: true as const } : {}) }))
    .sort((a, b) => a.timeUs - b.timeUs);
}
