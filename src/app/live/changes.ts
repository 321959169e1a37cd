import { formatMs } from '../../core/net/duration.ts';
import type { ServiceView } from '../../report/page/data.ts';
import type { ProbeSample } from '../../verify/recording/entries.ts';
import type { LiveState, LogEntry } from './messages.ts';

type Change = Pick<LogEntry, 'kind' | 'text'>;

/** Describes the differences between two states of a lab, for the event log. */
export function describeStateChanges(before: LiveState | undefined, after: LiveState): readonly Change[] {
  if (!before && after.status === 'gone') return [{ kind: 'lab', text: 'the lab is not running' }];
  const isNewStatus = before?.status !== after.status;
  const isNewProblem = before?.problem !== after.problem;
  const labChanges: Change[] = isNewStatus || isNewProblem ? [{ kind: 'lab', text: describeLabStatus(after) }] : [];
  if (labChanges.length > 0 && after.status !== 'running') return labChanges;
  // When a lab appears or reappears, report only its masters and the faults injected or healed in the meantime.
  const previous = isNewStatus ? undefined : before;
  const faultChanges = listFaultChanges(before?.activeChanges ?? [], after.activeChanges).map(({ kind, text }) => ({
    kind,
    text: `${text} is ${kind === 'fault' ? 'active' : 'healed'}`,
  }));
  return [
    ...labChanges,
    ...listNodeChanges(previous, after),
    ...listMasterChanges(previous, after),
    ...faultChanges,
    ...listTableChanges(previous, after),
  ];
}

function* listNodeChanges(before: LiveState | undefined, after: LiveState): Iterable<Change> {
  for (const { name, state } of after.nodes) {
    const old = before?.nodes.find((node) => node.name === name);
    if (old && old.state !== state)
      yield { kind: 'node', text: `${name} ${state === 'exited' ? 'has' : 'is'} ${state}` };
  }
}

function* listMasterChanges(before: LiveState | undefined, after: LiveState): Iterable<Change> {
  for (const { instance, nodes } of after.masters) {
    // A lab that has just appeared had no masters. A new instance in a known lab is not reported.
    const oldNodes = before ? before.masters.find((m) => m.instance === instance)?.nodes : [];
    if (oldNodes && oldNodes.join() !== nodes.join())
      yield { kind: 'master', text: describeInstanceMasters(instance, nodes) };
  }
}

function* listTableChanges(before: LiveState | undefined, after: LiveState): Iterable<Change> {
  for (const { node, services } of after.tables)
    for (const service of services) {
      const old = before?.tables.find((t) => t.node === node)?.services.find((s) => s.entry === service.entry);
      if (!old) continue;
      for (const text of describeRealServerChanges(node, old, service)) yield { kind: 'table', text };
    }
}

function describeInstanceMasters(instance: string, nodes: readonly string[]): string {
  if (nodes.length === 0) return `${instance} has no master`;
  return `${nodes.join(' and ')} ${nodes.length === 1 ? 'is master' : 'are masters'} of ${instance}`;
}

function describeLabStatus({ status, problem }: LiveState): string {
  if (status === 'running') return problem ?? 'the lab is running';
  if (status === 'unknown') return problem ?? 'unknown';
  const description = status === 'broken' ? 'the lab is broken' : 'the lab was removed';
  return problem === undefined ? description : `${description}: ${problem}`;
}

/** Compares two lists of active faults. Returns those that were injected, then those that were healed. */
export function listFaultChanges(before: readonly string[], after: readonly string[]) {
  return [
    ...after.filter((text) => !before.includes(text)).map((text) => ({ kind: 'fault' as const, text })),
    ...before.filter((text) => !after.includes(text)).map((text) => ({ kind: 'heal' as const, text })),
  ];
}

function* describeRealServerChanges(director: string, before: ServiceView, after: ServiceView): Iterable<string> {
  for (const { node, address } of before.realServers)
    if (!after.realServers.some((r) => r.address === address)) yield `${director} removed ${node} from ${after.name}`;
  for (const { node, address, weight } of after.realServers) {
    const old = before.realServers.find((r) => r.address === address);
    if (!old) yield `${director} added ${node} to ${after.name} with weight ${weight}`;
    else if (old.weight !== weight)
      yield `${director} changed the weight of ${node} in ${after.name} from ${old.weight} to ${weight}`;
  }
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
  addSample(client: string, { at, ok }: Pick<ProbeSample, 'at' | 'ok'>): { timeUs: number; text: string } | undefined {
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
