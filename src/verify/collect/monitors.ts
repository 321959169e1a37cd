// The collectors that watch a node: its table or routes, its log, and its stalls.

import { ignoreObservationError, ObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getDomainVips, getRoutingDomains } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getRealServers } from '../../core/model/service.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import { raceWithAbort } from '../../core/util/abort.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';
import { getRunningKernels } from '../../deploy/reconcile.ts';
import { toProgramLogLine } from '../../nodes/base/journal.ts';
import { kernels } from '../../nodes/kernels/index.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { LogCursor } from '../../runtime/engine/log-lines.ts';
import { forEachLine, readContainerLog } from '../../runtime/engine/streams.ts';
import { parseLogLine } from '../analysis/logs.ts';
import { HEARTBEAT_TICK_MS, type RecordingEntry } from '../recording/entries.ts';
import { hasSameState, shareUnchangedServices } from './readings.ts';
import type { Recorder } from './recorder.ts';

const MAX_REPORT_LENGTH = 8 * 1024 * 1024;
/** Covers the reading in progress and the requested one. */
const SLOW_READING_TIMEOUT_MS = 45_000;

/** Parses one reading. It always returns the same number of entries. */
type ReadingParser = (text: string, time: { timeUs: number; sinceUs: number }) => readonly RecordingEntry[];

interface MonitorOptions {
  /** Records every reading, with connection rates, instead of only those in which more than a counter has changed. */
  readonly withCounters?: boolean;
  /** How long a refresh waits before the state counts as unreadable. */
  readonly timeoutMs?: number;
  /** The least time between two readings that nobody has asked for. */
  readonly minIntervalMs?: number;
}

/** Creates the collectors for the directors' tables and for the routers' routes to VIPs. */
export function createMonitors(recorder: Recorder, tableOptions: MonitorOptions = {}) {
  const { lab } = recorder;
  const tables = getDirectors(lab).map((director) => createTableMonitor(recorder, director, tableOptions));
  const routes = listRouteReaders(lab).map(({ node, command, parse }) =>
    createMonitor(recorder, 'route', node, command, parse),
  );
  return [...tables, ...routes];
}

function listRouteReaders(lab: Lab) {
  const domains = getRoutingDomains(lab);
  return [...new Set(domains.flatMap((domain) => domain.routers))].map((node) => {
    const vips = new Set(domains.flatMap((d) => (d.routers.includes(node) ? getDomainVips(lab, d) : [])));
    const parse: ReadingParser = (text, time) => {
      const hops = text.split('\n').map((line) => line.split(' '));
      return [...vips].map((destination) => {
        const nextHops = hops
          .filter(([to]) => to === destination)
          .map(([, gateway = '', device = '', weight]) => ({ gateway, device, weight: Number(weight) || 1 }));
        return { kind: 'route', ...time, node, destination, nextHops };
      });
    };
    return { node, command: ['monitor', '1000', '60000', 'routes', ...vips], parse };
  });
}

/** Reads the routers' routes to the VIPs once. A router that is off has none. */
export async function readRoutes(executor: LabExecutor, lab: Lab): Promise<readonly RecordingEntry[]> {
  const readings = listRouteReaders(lab).map(async ({ node, command, parse }) => {
    const text = await executor.run(node, shellCommand('echo ! | "$@"', ...command)).catch(ignoreObservationError);
    // The monitor may print a reading before the requested one.
    const [reading = ''] = text?.split('@') ?? [];
    return parse(reading, { timeUs: 0, sinceUs: 0 });
  });
  return (await Promise.all(readings)).flat();
}

function isEmulated({ running }: Recorder, node: string): boolean {
  const kernel = getRunningKernels(running).get(node);
  return kernel !== undefined && kernels[kernel].isEmulated === true;
}

function createTableMonitor(recorder: Recorder, director: LabNode, options: MonitorOptions) {
  const { lab } = recorder;
  const node = director.name;
  const { tableMonitor, buildSlowMonitorCommand } = getDriver(director);
  const parse: ReadingParser = (text, time) => [
    { kind: 'table', ...time, node, table: { ...tableMonitor.parse(text), director: node } },
  ];
  if (!buildSlowMonitorCommand || !isEmulated(recorder, node))
    return createMonitor(recorder, 'table', node, tableMonitor.buildCommand(options.withCounters), parse, options);
  // Readings compete with forwarding for the CPU. Without keepalived, only commands and faults change the table.
  const isStatic = !director.keepalived && lab.vrrp.length === 0 && lab.services.every((s) => !s.health);
  const command = buildSlowMonitorCommand(isStatic ? 60_000 : 1000, options.withCounters);
  const slowOptions = { ...options, timeoutMs: SLOW_READING_TIMEOUT_MS };
  const monitor = createMonitor(recorder, 'table', node, command, parse, slowOptions);
  const refresh = async (afterAction: boolean) => {
    const { recording } = recorder;
    const step = lab.scenario[recording.entries('step').at(-1)?.step ?? 0];
    const mayHaveChanged = !isStatic || (afterAction && step?.kind !== 'contract');
    if (mayHaveChanged || !recording.isCollecting('table', node)) await monitor.refresh(afterAction);
  };
  return { ...monitor, refresh, isPrompt: false };
}

/**
 * Records the changes that images/node/src/monitor/monitor.c reports. The collector counts as exited for as long as it
 * cannot read the state, so that the last entry does not look current.
 */
function createMonitor(
  recorder: Recorder,
  name: string,
  node: string,
  command: readonly string[],
  parse: ReadingParser,
  { withCounters, timeoutMs, minIntervalMs = 0 }: MonitorOptions = {},
) {
  let refresh = async (_inFull: boolean) => {};
  let write = (_text: string) => {};
  const open = async (ended: AbortSignal, onExit: () => void) => {
    const starting = recorder.engine.execStream(recorder.getContainerId(node), ['nodectl', 'exec', '--', ...command]);
    // It may be stopped while it starts.
    starting.then(({ stdin }) => ended.aborted && stdin.end()).catch(() => undefined);
    const { stdin, stdout, stderr } = await raceWithAbort(starting, recorder.signal);
    const requests = { sent: 0, served: 0 };
    /** The latest recorded entries. Undefined while the state is unreadable. */
    let known: readonly RecordingEntry[] | undefined;
    let text = '';
    /** In virtual time, nothing changes until the clock moves. */
    let currentAtMs: number | undefined;
    const markUnreadable = () => {
      if (known) recorder.recordCollector(name, node, 'exited');
      known = undefined;
    };
    const recordChanges = (entries: readonly RecordingEntry[]) => {
      if (!known) recorder.recordCollector(name, node, 'started', entries[0]?.timeUs);
      known = entries.map((entry, i) => {
        const previous = known?.[i];
        if (previous && !withCounters && hasSameState(previous, entry)) return previous;
        const isTable = entry.kind === 'table' && previous?.kind === 'table';
        const shared = isTable ? { ...entry, table: shareUnchangedServices(entry.table, previous.table) } : entry;
        recorder.record(shared);
        return shared;
      });
    };
    recorder.readCollectorOutput(stdout.once('close', onExit), (line) => {
      if (ended.aborted || text.length > MAX_REPORT_LENGTH) return onExit();
      text += `${line}\n`;
      const [, status, since, time, served] = /^@ (\w+) (\d{1,16}) (\d{1,16}) (\d+)$/.exec(line) ?? [];
      if (status === undefined) return;
      try {
        if (status === 'printed') recordChanges(parse(text, { timeUs: Number(time), sinceUs: Number(since) }));
        if (status === 'failed') markUnreadable();
      } catch (error) {
        if (!(error instanceof ObservationError)) throw error;
        markUnreadable();
      }
      requests.served = Number(served);
      text = '';
    });
    stderr.resume();
    stdin.on('error', onExit);
    ended.addEventListener('abort', () => stdin.end());
    write = (input) => ended.aborted || stdin.write(input);
    refresh = async (inFull) => {
      if (ended.aborted || (known && recorder.clock.nowMs() === currentAtMs)) return;
      write(inFull || !known ? '!' : '?');
      const request = ++requests.sent;
      // A load balancer that is known to hang must not hold up the checks of other nodes.
      const isDone = () => requests.served >= request || ended.aborted || (!known && request > 1);
      if (!(await recorder.waitForCollector(isDone, timeoutMs))) markUnreadable();
      else if (recorder.clock.isVirtual) currentAtMs = recorder.clock.nowMs();
    };
    if (minIntervalMs > 0) write(`${minIntervalMs}\n`);
    await refresh(true);
  };
  return {
    start: () => recorder.openCollector(name, node, open),
    /** Whether it reports changes often enough for a wait, without being refreshed. */
    isPrompt: true,
    /** Waits for a new reading. `inFull` includes the details that DPVS only lists once per second. */
    refresh: (inFull: boolean) => refresh(inFull),
    setMinInterval: (intervalMs: number) => write(`${Math.round(Math.max(intervalMs, minIntervalMs))}\n`),
  };
}

/** Nodes run user programs, which may print indefinitely. */
const MAX_LOG_BYTES = 8 * 1024 * 1024;
/** keepalived logs about ten lines for each real server and VIP in a failover. */
const MAX_LOG_BYTES_PER_SERVER = 16 * 1024;
/** If keepalived is late for an internal reason, there is no CPU pressure. */
const STARVED_CPU_PRESSURE_PERCENT = 20;

/** Records a node's log from its creation on, across restarts. */
export function createLogCollector(recorder: Recorder, node: string) {
  const maxBytes = MAX_LOG_BYTES + MAX_LOG_BYTES_PER_SERVER * recorder.lab.services.flatMap(getRealServers).length;
  let bytes = 0;
  const cursor = new LogCursor();
  const follow = async (ended: AbortSignal, onExit: () => void) => {
    const createReader =
      (parse = cursor.createParser()) =>
      (line: string) => {
        const parsed = !ended.aborted && parse(line, 1000 * Date.now());
        if (!parsed) return;
        const { timeUs } = parsed;
        const text = toProgramLogLine(parsed.text);
        recorder.record({ kind: 'log', timeUs, node, text });
        recordStarvation(recorder, node, text, timeUs).catch(() => undefined); // the node has exited
        bytes += line.length;
        if (bytes <= maxBytes) return;
        onExit();
        recorder.recordCollector('log', node, 'overflowed');
      };
    const id = recorder.getContainerId(node);
    // A followed log does not show where the existing lines end.
    const existing = await readContainerLog(recorder.engine, id, { timestamps: true });
    const stream = await recorder.engine.logs(id, { follow: true, timestamps: true, signal: ended });
    recorder.recordCollector('log', node, 'started');
    existing.split('\n').forEach(createReader());
    forEachLine(stream.once('close', onExit), createReader());
  };
  return {
    async start(): Promise<void> {
      if (bytes <= maxBytes) await recorder.openCollector('log', node, follow);
    },
  };
}

/** Records a stall if keepalived was starved. An emulated guest can delay it by seconds while its heartbeat is on time. */
async function recordStarvation(recorder: Recorder, node: string, line: string, timeUs: number): Promise<void> {
  const { delayMs = 0 } = parseLogLine(KEEPALIVED, line) ?? {};
  if (delayMs === 0 || !isEmulated(recorder, node)) return;
  if (!recorder.recording.isCollecting('heartbeat', node, timeUs - 1000 * delayMs)) return;
  const pressure = await recorder.run(node, ['cat', '/proc/pressure/cpu']);
  if (Number(/^some .*\bavg60=([\d.]+)/m.exec(pressure)?.[1]) >= STARVED_CPU_PRESSURE_PERCENT)
    recorder.record({ kind: 'stall', timeUs, node, startUs: timeUs - 1000 * delayMs });
}

/** A longer scheduling delay is a stall, and a shorter one is jitter. */
const MIN_STALL_MS = 100;
/** An idle machine stays below this. */
const MIN_JITTER_MS = 2;
const HEARTBEAT_REPORT_MS = 500;
const HEARTBEAT_COMMAND = ['heartbeat', ...[HEARTBEAT_TICK_MS, MIN_STALL_MS, HEARTBEAT_REPORT_MS].map(String)];
/** Begins with the stalls since a restart, which images/node/lib/init.sh saves. The busier a node, the later this starts. */
const HEARTBEAT_RESTART_COMMAND = shellCommand(
  'grep -sv jitter /run/boot-heartbeat || true; rm -f /run/boot-heartbeat; exec "$@"',
  ...HEARTBEAT_COMMAND,
);

/** Records a node's stalls and jitter (images/node/src/heartbeat/heartbeat.c). */
export function createHeartbeatCollector(recorder: Recorder, node: string) {
  const isRunning = () => recorder.recording.isCollecting('heartbeat', node);
  let current = { reportedUs: 0 };
  return {
    async start(): Promise<void> {
      if (isRunning()) return;
      const command = current.reportedUs > 0 ? HEARTBEAT_RESTART_COMMAND : HEARTBEAT_COMMAND;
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
      const startUs = current.reportedUs + 1000 * HEARTBEAT_REPORT_MS;
      if (current.reportedUs > 0 && startUs < timeUs) recorder.record({ kind: 'stall', timeUs, node, startUs });
    },
  };
}
