import type { ProbeLine } from '../../src/report/page/data.ts';
import type { Scale } from './scale.ts';
import { drawLatencyBars, drawVerticalLines, unpackSamples } from './timeline-path.ts';

export interface TimelineProbeProps {
  readonly probe: ProbeLine;
  readonly x: Scale;
  readonly top: number;
  readonly right: number;
}

/** Draws a bar for each new connection of a client, with its held connections underneath. */
export function TimelineProbe({ probe, x, top, right }: TimelineProbeProps) {
  const newAttempts = unpackSamples(probe.newConnections);
  const heldAttempts = unpackSamples(probe.heldConnections);
  const baseline = top + 48;
  return (
    <g class="probe">
      {[probe.service, probe.client || 'client'].map(
        (name, i) =>
          name && (
            <text class="lane-name" x="8" y={baseline - 37 + 15 * i}>
              {name}
            </text>
          ),
      )}
      <text class="lane-details" x="8" y={baseline - 7}>
        new connections
      </text>
      <line class="baseline" x1="132" x2={right} y1={baseline} y2={baseline} />
      <path
        class="responded"
        d={drawLatencyBars(
          newAttempts.filter((a) => a.ok),
          x,
          baseline,
          44,
        )}
      />
      <path
        class="lost"
        d={drawVerticalLines(
          newAttempts.filter((a) => !a.ok).map((a) => a.timeMs),
          x,
          top + 4,
          baseline,
        )}
      />
      {heldAttempts.length > 0 && (
        <>
          <text class="lane-details" x="8" y={baseline + 16}>
            held connections
          </text>
          <path
            class="responded"
            d={drawVerticalLines(
              heldAttempts.filter((a) => a.ok).map((a) => a.timeMs),
              x,
              baseline + 7,
              baseline + 17,
            )}
          />
          <path
            class="lost"
            d={drawVerticalLines(
              heldAttempts.filter((a) => !a.ok).map((a) => a.timeMs + a.durationMs),
              x,
              baseline + 5,
              baseline + 19,
            )}
          />
        </>
      )}
    </g>
  );
}
