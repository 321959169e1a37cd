import { getRunningKernels } from '../../deploy/reconcile.ts';
import { maxKeepalivedTimerDelayMs } from '../../nodes/keepalived/log.ts';
import { kernels } from '../../nodes/kernels/index.ts';
import { forEachLine } from '../../runtime/engine/line-reader.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import type { Recorder } from './recorder.ts';

/** Nodes run user programs, which may print indefinitely. */
const MAX_LOG_BYTES = 8 * 1024 * 1024;
/** If keepalived is late for an internal reason, there is no CPU pressure. */
const STARVED_CPU_PRESSURE_PERCENT = 20;

/** Records a node's log from its creation on, across restarts. */
export function createLogCollector(recorder: Recorder, node: string) {
  let bytes = 0;
  let latestStamp = '';
  const follow = async (ended: AbortSignal, onExit: () => void) => {
    // The engine always sends the log from its start, so lines up to `knownStamp` are skipped.
    const createReader = (knownStamp: string) => (line: string) => {
      const [, stamp = '', text = ''] = /^(\d{4}-\S+) (.*?)\r?$/s.exec(line) ?? [];
      const timeUs = 1000 * Date.parse(stamp) + Number(/\.\d{3}(\d{3})/.exec(stamp)?.[1] ?? 0);
      if (ended.aborted || stamp <= knownStamp || Number.isNaN(timeUs)) return;
      if (stamp > latestStamp) latestStamp = stamp;
      recorder.record({ kind: 'log', timeUs, node, text });
      recordStarvation(recorder, node, text, timeUs).catch(() => undefined); // the node has exited
      bytes += line.length;
      if (bytes <= MAX_LOG_BYTES) return;
      onExit();
      recorder.recordCollector('log', node, 'overflowed');
    };
    const id = recorder.getContainerId(node);
    // A followed log does not show where the existing lines end.
    const existing = await readContainerLog(recorder.engine, id, { timestamps: true });
    const stream = await recorder.engine.logs(id, { follow: true, timestamps: true, signal: ended });
    recorder.recordCollector('log', node, 'started');
    existing.split('\n').forEach(createReader(latestStamp));
    forEachLine(stream.once('close', onExit), createReader(latestStamp));
  };
  return {
    async start(): Promise<void> {
      if (bytes <= MAX_LOG_BYTES) await recorder.openCollector('log', node, follow);
    },
  };
}

/** Records a stall if keepalived was starved. An emulated guest can delay it by seconds while its heartbeat is on time. */
async function recordStarvation(recorder: Recorder, node: string, line: string, timeUs: number): Promise<void> {
  const delayMs = maxKeepalivedTimerDelayMs([line]);
  if (delayMs === 0) return;
  const kernel = getRunningKernels(recorder.running).get(node);
  if (!kernel || !kernels[kernel].isEmulated) return;
  if (!recorder.recording.isCollecting('heartbeat', node, timeUs - 1000 * delayMs)) return;
  const pressure = await recorder.run(node, ['cat', '/proc/pressure/cpu']);
  if (Number(/^some .*\bavg60=([\d.]+)/m.exec(pressure)?.[1]) >= STARVED_CPU_PRESSURE_PERCENT)
    recorder.record({ kind: 'stall', timeUs, node, startUs: timeUs - 1000 * delayMs });
}
