import { listUndeclaredVips } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findVrrpInstanceByAddress, getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { findDeploymentProblems } from '../../deploy/diagnose.ts';
import { type LabExecutor, ObservationError } from '../../deploy/executor.ts';
import { describeJournalEntry, readJournal } from '../../deploy/journal.ts';
import type { LabDeployment } from '../../deploy/lab-state.ts';
import { includesAddress } from '../../nodes/base/addresses.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { NodeStatus, TableView } from '../../report/page/data.ts';
import { toServiceViews } from '../../report/page/tables.ts';
import { CommandLimitError, READ_ONLY_LANE } from '../../runtime/engine/engine.ts';
import { EngineError } from '../../runtime/engine/engine-error.ts';
import type { LiveState } from './messages.ts';
import type { ServiceTableStreams } from './table-streams.ts';

/** Keeps a frozen director from delaying the whole poll. */
const QUERY_TIMEOUT_MS = 3000;

/** The parts of a lab's state that come from polling, rather than from captures or the probe. */
export type LabSnapshot = Pick<LiveState, 'nodes' | 'tables' | 'activeChanges' | 'problem'>;

/** Reads a running lab's node states, service tables, active changes and first problem. */
export async function pollLab(executor: LabExecutor, tableStreams: ServiceTableStreams): Promise<LabSnapshot> {
  const { running, lab } = executor;
  const [responses, changes] = await Promise.all([
    Promise.all(getDirectors(lab).map((node) => readDirector(executor, node, tableStreams))),
    readJournal(executor),
  ]);
  const unresponsive = responses.flatMap((t) => ('unresponsive' in t ? [t.unresponsive] : []));
  const directors = responses.flatMap((t) => ('unresponsive' in t ? [] : t));
  const [firstProblem] = findDeploymentProblems(running);
  return {
    nodes: lab.nodes.map((node) => {
      const { absentVips = [] } = directors.find((d) => d.node === node.name) ?? {};
      return { ...toNodeStatus(running, node, unresponsive), ...(absentVips[0] && { absentVips }) };
    }),
    tables: directors.flatMap(({ node, services }) => (services[0] ? { node, services } : [])),
    activeChanges: changes.map(describeJournalEntry),
    ...(firstProblem ? { problem: firstProblem.problem } : {}),
  };
}

function toNodeStatus(running: LabDeployment, { name, kind }: LabNode, unresponsive: readonly string[]): NodeStatus {
  const container = running.nodes.get(name);
  if (!container) return { name, kind, state: 'gone' };
  const state = container.running && unresponsive.includes(name) ? 'not responding' : container.state;
  return { name, kind, state };
}

/** Returns the VIPs of black-box services whose holder no VRRP advert reveals. */
export function listUnmanagedVips(lab: Lab): readonly string[] {
  const vips = new Set([...(lab.blackBoxServices ?? []).map((s) => s.vip), ...listUndeclaredVips(lab)]);
  return [...vips].filter((vip) => !findVrrpInstanceByAddress(lab, vip));
}

/** Returns a director's table and VIPs, or marks the director unresponsive if it times out or has exited. */
async function readDirector(
  executor: LabExecutor,
  node: LabNode,
  tables: ServiceTableStreams,
): Promise<(TableView & Pick<NodeStatus, 'absentVips'>) | { readonly unresponsive: string }> {
  const { engine, running, lab, signal } = executor;
  const container = running.nodes.get(node.name);
  if (!container?.running) return { unresponsive: node.name };
  const run = async (command: readonly string[]) =>
    (
      await engine.exec(container.id, ['nodectl', 'exec', '--tether', '--', ...command], {
        timeoutMs: QUERY_TIMEOUT_MS,
        lane: READ_ONLY_LANE,
        signal,
      })
    ).stdout;
  try {
    const { tableWatch, createAdmin } = getDriver(node);
    // Labs started by an older version may not have the program that streams the table.
    const table =
      (tableWatch && (await tables.getTable(executor, node.name, tableWatch))) ??
      (await createAdmin(run, node).readTable());
    const vips = listUnmanagedVips(lab);
    const addresses = vips[0] ? await createAdmin(run, node).listAddresses() : [];
    const absentVips = vips.filter((vip) => !includesAddress(addresses, vip));
    return { node: node.name, services: toServiceViews(lab, table), absentVips };
  } catch (error) {
    if (error instanceof ObservationError || error instanceof CommandLimitError || error instanceof EngineError)
      return { unresponsive: node.name };
    throw error;
  }
}
