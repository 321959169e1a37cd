// How the evidence of a result names frames: `SEGMENT.pcap (FILTER)`, with a display filter of tshark.

import { getPcapFileName } from '../results/evidence.ts';

/** Frames of one segment's capture. The numbers count from 1. */
interface FrameCitation {
  readonly segment: string;
  readonly frameNumbers: readonly number[];
}

const CITATION = /^(\S+)\.pcap \(frame\.number in \{([\d.,]*)\}\)$/;

export function formatFrameCitation({ segment, frameNumbers }: FrameCitation): string {
  const numbers = new Set(frameNumbers);
  const sorted = [...numbers].sort((a, b) => a - b);
  const ends = sorted.filter((n) => !numbers.has(n + 1));
  const ranges = sorted.filter((n) => !numbers.has(n - 1)).map((n, i) => (n === ends[i] ? n : `${n}..${ends[i]}`));
  return `${getPcapFileName(segment)} (frame.number in {${ranges.join(',')}})`;
}

/** Returns undefined for other evidence. */
export function parseFrameCitation(evidence: string): FrameCitation | undefined {
  const [, segment, ranges] = CITATION.exec(evidence) ?? [];
  if (segment === undefined || ranges === undefined) return undefined;
  const frameNumbers = (ranges.match(/[^,]+/g) ?? []).flatMap((range) => {
    const [first = 0, last = first] = range.split('..').map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
  return { segment, frameNumbers };
}

/**
 * Gives the frames that evidence cites their numbers in another file. It omits those for which `renumber` returns undefined,
 * and names only the file if none remains.
 */
export function renumberFrames(
  evidence: string,
  renumber: (segment: string, frameNumber: number) => number | undefined,
): string {
  const citation = parseFrameCitation(evidence);
  if (!citation) return evidence;
  const { segment } = citation;
  const frameNumbers = citation.frameNumbers.flatMap((number) => renumber(segment, number) ?? []);
  return frameNumbers.length > 0 ? formatFrameCitation({ segment, frameNumbers }) : getPcapFileName(segment);
}
