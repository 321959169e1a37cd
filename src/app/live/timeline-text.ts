import type { PackedSamples, Timeline } from '../../report/page/data.ts';

/** In characters. */
const WIDTH = 60;

/**
 * Renders a timeline as text. In client rows, `▂` is a response and `×` a lost connection; in director rows, `█` is
 * master.
 */
export function renderTimelineText({ startMs, endMs, probes, lanes }: Timeline): readonly string[] {
  const bucketMs = (endMs - startMs) / WIDTH;
  const buckets = Array.from({ length: WIDTH }, (_, i) => ({
    begin: startMs + i * bucketMs,
    end: startMs + (i + 1) * bucketMs,
  }));
  const padLabel = (text: string) => text.padEnd(12);
  const startLabel = `${Math.round((endMs - startMs) / 1000)} s ago`;
  return [
    `${padLabel('')} ${startLabel}${'now'.padStart(WIDTH - startLabel.length)}`,
    ...probes.map(({ client, newConnections }) => {
      const connections = decodeSamples(newConnections);
      const getSymbol = ({ begin, end }: { begin: number; end: number }) => {
        const inBucket = connections.filter((a) => a.timeMs >= begin && a.timeMs < end);
        if (inBucket.some((a) => !a.ok)) return '×';
        return inBucket.length > 0 ? '▂' : ' ';
      };
      return `${padLabel(client)} ${buckets.map(getSymbol).join('')}`;
    }),
    ...lanes.map(({ node, activeIntervals }) => {
      const getSymbol = ({ begin, end }: { begin: number; end: number }) =>
        activeIntervals.some((r) => r.startMs < end && r.endMs >= begin) ? '█' : '·';
      return `${padLabel(node)} ${buckets.map(getSymbol).join('')}`;
    }),
  ];
}

function decodeSamples({
  startDeltasTenthMs,
  lostIndexes,
}: PackedSamples): readonly { readonly timeMs: number; readonly ok: boolean }[] {
  const failed = new Set(lostIndexes);
  let elapsedTenthMs = 0;
  return startDeltasTenthMs.map((delta, i) => {
    elapsedTenthMs += delta;
    return { timeMs: elapsedTenthMs / 10, ok: !failed.has(i) };
  });
}
