import { shellCommand } from '../../core/util/shell.ts';
import { HEARTBEAT_TICK_MS } from '../recording/entries.ts';
import type { Recorder } from './recorder.ts';

/** A longer scheduling delay is a stall, and a shorter one is jitter. */
const MIN_STALL_MS = 100;
/** An idle machine stays below this. */
const MIN_JITTER_MS = 2;
const REPORT_INTERVAL_MS = 500;
const COMMAND = ['heartbeat', ...[HEARTBEAT_TICK_MS, MIN_STALL_MS, REPORT_INTERVAL_MS].map(String)];
/** Begins with the stalls since a restart, which images/node/lib/init.sh saves. The busier a node, the later this starts. */
const RESTART_COMMAND = shellCommand(
  'grep -sv jitter /run/boot-heartbeat || true; rm -f /run/boot-heartbeat; exec "$@"',
  ...COMMAND,
);

/** Records a node's stalls and jitter (images/node/src/heartbeat/heartbeat.c). */
export function createHeartbeatCollector(recorder: Recorder, node: string) {
  const isRunning = () => recorder.recording.isCollecting('heartbeat', node);
  let current = { reportedUs: 0 };
  return {
    async start(): Promise<void> {
      if (isRunning()) return;
      const command = current.reportedUs > 0 ? RESTART_COMMAND : COMMAND;
      const heartbeat = { reportedUs: 0 };
      current = heartbeat;
      await recorder.startCollector('heartbeat', node, command, (line) => {
        const match = /^\{"at":(\d{1,16}),"late":(\d{1,12})(?:,"jitter":(\d{1,6}))?\}$/.exec(line);
        // A stall that ends after its collector was stopped was intended.
        if (!match || heartbeat !== current || !isRunning()) return;
        const timeUs = Number(match[1]);
        const stalledUs = Number(match[2]);
        if (stalledUs > 0) return recorder.record({ kind: 'stall', timeUs, node, startUs: timeUs - stalledUs });
        const delayMs = Math.round(Number(match[3]) / 1000);
        if (delayMs >= MIN_JITTER_MS && delayMs <= MIN_STALL_MS)
          recorder.record({ kind: 'jitter', timeUs, node, startUs: heartbeat.reportedUs || timeUs, delayMs });
        heartbeat.reportedUs = timeUs;
      });
      await recorder.waitForCollector(() => heartbeat.reportedUs > 0 || !isRunning());
    },

    /** Waits until every delay up to `timeUs` is recorded. A heartbeat that has fallen silent counts as stalled. */
    async waitUntilReported(timeUs: number): Promise<void> {
      if (await recorder.waitForCollector(() => current.reportedUs >= timeUs || !isRunning())) return;
      const startUs = current.reportedUs + 1000 * REPORT_INTERVAL_MS;
      if (current.reportedUs > 0 && startUs < timeUs) recorder.record({ kind: 'stall', timeUs, node, startUs });
    },
  };
}
