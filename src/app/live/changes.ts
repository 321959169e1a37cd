import { formatMs } from '../../core/net/duration.ts';
import type { ServiceView } from '../../report/page/data.ts';
import type { ProbeSample } from '../../verify/recording/entries.ts';
import type { LiveState, LogEntry } from './messages.ts';

type Change = Pick<LogEntry, 'kind' | 'text'>;

/** Describes the differences between two states of a lab, for the event log. */
export function describeStateChanges(before: LiveState | undefined, after: LiveState): readonly Change[] {
  const problemChanged = before?.problem !== after.problem;
  if (!before && after.status === 'gone') return [{ kind: 'lab', text: 'the lab is not running' }];
  if (!before || before.status !== after.status || (problemChanged && after.status !== 'running'))
    return [
      { kind: 'lab', text: describeLabStatus(after) },
      ...(after.status === 'running' ? describeInitialState(before, after) : []),
    ];
  return [
    ...(problemChanged ? [{ kind: 'lab', text: describeLabStatus(after) } as const] : []),
    ...after.nodes.flatMap((node): Change[] => {
      const old = before.nodes.find((n) => n.name === node.name);
      return old && old.state !== node.state
        ? [{ kind: 'node', text: `${node.name} ${node.state === 'exited' ? 'has' : 'is'} ${node.state}` }]
        : [];
    }),
    ...after.masters.flatMap(({ instance, nodes }): Change[] => {
      const old = before.masters.find((m) => m.instance === instance);
      return old && old.nodes.join() !== nodes.join()
        ? [{ kind: 'master', text: describeInstanceMasters(instance, nodes) }]
        : [];
    }),
    ...describeFaultChanges(before.activeChanges, after.activeChanges),
    ...after.tables.flatMap(({ node, services }) =>
      services.flatMap((service): Change[] => {
        const old = before.tables.find((t) => t.node === node)?.services.find((s) => s.entry === service.entry);
        return old ? describeRealServerChanges(node, old, service).map((text) => ({ kind: 'table', text })) : [];
      }),
    ),
  ];
}

function describeInstanceMasters(instance: string, nodes: readonly string[]): string {
  if (nodes.length === 0) return `${instance} has no master`;
  return nodes.length === 1
    ? `${nodes[0]} is master of ${instance}`
    : `${nodes.join(' and ')} are masters of ${instance}`;
}

function describeLabStatus({ status, problem }: LiveState): string {
  const description = {
    running: 'the lab is running',
    broken: 'the lab is broken',
    gone: 'the lab was removed',
    unknown: 'unknown',
  }[status];
  if (status === 'unknown') return problem ?? description;
  if (problem === undefined) return description;
  return status === 'running' ? problem : `${description}: ${problem}`;
}

/** When a lab appears or reappears, reports its masters and the faults injected or healed in the meantime. */
function describeInitialState(before: LiveState | undefined, { masters, activeChanges }: LiveState): readonly Change[] {
  return [
    ...masters
      .filter((m) => m.nodes.length > 0)
      .map((m): Change => ({ kind: 'master', text: describeInstanceMasters(m.instance, m.nodes) })),
    ...describeFaultChanges(before?.activeChanges ?? [], activeChanges),
  ];
}

function describeFaultChanges(before: readonly string[], after: readonly string[]): readonly Change[] {
  return [
    ...findAdded(before, after).map((text): Change => ({ kind: 'fault', text: `${text} is active` })),
    ...findAdded(after, before).map((text): Change => ({ kind: 'heal', text: `${text} is healed` })),
  ];
}

function describeRealServerChanges(director: string, before: ServiceView, after: ServiceView): readonly string[] {
  const findRealServer = (service: ServiceView, address: string) =>
    service.realServers.find((r) => r.address === address);
  return [
    ...before.realServers
      .filter((r) => !findRealServer(after, r.address))
      .map((r) => `${director} removed ${r.node} from ${after.name}`),
    ...after.realServers.flatMap((r) => {
      const old = findRealServer(before, r.address);
      if (!old) return [`${director} added ${r.node} to ${after.name} with weight ${r.weight}`];
      return old.weight === r.weight
        ? []
        : [`${director} changed the weight of ${r.node} in ${after.name} from ${old.weight} to ${r.weight}`];
    }),
  ];
}

function findAdded(before: readonly string[], after: readonly string[]): readonly string[] {
  return after.filter((text) => !before.includes(text));
}

/** The consecutive failures that start a gap, and the consecutive successes that end it. */
const FAILURE_THRESHOLD = 2;
const RECOVERY_THRESHOLD = 3;

/**
 * Detects service gaps in probe samples. A gap lasts from the start of the first failed connection to the start of the
 * next successful one, which can be longer than the recording reaches back.
 */
export class GapDetector {
  #gap: { readonly startUs: number; lost: number; successesUs: number[] } | undefined;

  /** Processes a new-connection sample. Returns a log message if a gap started or ended. */
  addSample(
    client: string,
    { at, ok }: Pick<ProbeSample, 'at' | 'ok'>,
  ): { readonly timeUs: number; readonly text: string } | undefined {
    if (!ok) {
      this.#gap ??= { startUs: at, lost: 0, successesUs: [] };
      this.#gap.successesUs = [];
      if (++this.#gap.lost !== FAILURE_THRESHOLD) return undefined;
      return { timeUs: this.#gap.startUs, text: `${client} is getting no response` };
    }
    const gap = this.#gap;
    if (!gap || at < gap.startUs) return undefined;
    gap.successesUs.push(at);
    if (gap.successesUs.length < RECOVERY_THRESHOLD) return undefined;
    this.#gap = undefined;
    if (gap.lost < FAILURE_THRESHOLD) return undefined;
    const timeUs = Math.min(...gap.successesUs);
    const duration = formatMs((timeUs - gap.startUs) / 1000);
    return { timeUs, text: `${client} is getting responses again: ${gap.lost} lost in ${duration}` };
  }
}
