import { entriesFor, entryWords } from '../drivers/entry.ts';
import { driverOf } from '../drivers/index.ts';
import type { ServiceTable, TableRealServer } from '../drivers/service-table.ts';
import { CommandLimitError, LOOK } from '../engine/engine.ts';
import { EngineError } from '../engine/refusal.ts';
import type { Lab } from '../model/lab.ts';
import { directors, nodeAt, realName } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { endpoint } from '../net/cidr.ts';
import { brokenOf } from '../plan/broken.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';
import { noted, wordsOf } from '../plan/journal.ts';
import type { LabDeployment } from '../plan/lab-state.ts';
import type { LiveNode, LiveService, LiveState, LiveTable } from './data.ts';
import type { ServiceTableStreams } from './followed.ts';

/** Keeps a frozen director from delaying the whole poll. */
const LOOK_MS = 3000;

/** The parts of a lab's state that come from polling, rather than from captures or the probe. */
export type LabSnapshot = Pick<LiveState, 'nodes' | 'tables' | 'active' | 'trouble'>;

/** Reads a running lab's node states, service tables, active changes and first problem. */
export async function lookAt(hand: LabExecutor, followed: ServiceTableStreams): Promise<LabSnapshot> {
  const { running, lab } = hand;
  const [answers, changes] = await Promise.all([
    Promise.all(directors(lab).map((node) => tableOf(hand, node, followed))),
    noted(hand),
  ]);
  const silent = answers.flatMap((t) => ('silent' in t ? [t.silent] : []));
  const [worst] = brokenOf(running);
  return {
    nodes: lab.nodes.map((node) => nodeNow(running, node, silent)),
    tables: answers.flatMap((t) => ('silent' in t || t.services.length === 0 ? [] : [t])),
    active: changes.map(wordsOf),
    ...(worst ? { trouble: worst.problem } : {}),
  };
}

function nodeNow(running: LabDeployment, { name, kind }: LabNode, silent: readonly string[]): LiveNode {
  const container = running.nodes.get(name);
  if (!container) return { name, kind, state: 'gone' };
  const state = container.running && silent.includes(name) ? 'not responding' : container.state;
  return { name, kind, state };
}

/** Returns a director's table, or marks the director unresponsive if it times out or has exited. */
async function tableOf(
  hand: LabExecutor,
  node: LabNode,
  tables: ServiceTableStreams,
): Promise<LiveTable | { readonly silent: string }> {
  const { engine, running, lab, signal } = hand;
  const container = running.nodes.get(node.name);
  if (!container?.running) return { silent: node.name };
  const run = async (command: readonly string[]) =>
    (
      await engine.exec(container.id, ['nodectl', 'exec', '--tether', '--', ...command], {
        within: LOOK_MS,
        lane: LOOK,
        signal,
      })
    ).stdout;
  try {
    const { followed, control } = driverOf(node);
    // Labs started by an older version may not have the program that streams the table.
    const table = (followed && (await tables.table(hand, node.name, followed))) ?? (await control(run, node).table());
    return { node: node.name, services: servicesOf(lab, table) };
  } catch (error) {
    if (error instanceof ObservationError || error instanceof CommandLimitError || error instanceof EngineError)
      return { silent: node.name };
    throw error;
  }
}

/** Matches a table entry to a real server by address, using the port to break ties. */
function nameIn(service: Service | undefined, { address, port }: TableRealServer): string | undefined {
  const here = service?.reals.filter((r) => r.address === address) ?? [];
  const real = here.find((r) => r.port === port) ?? here[0];
  return real && realName(real);
}

/** Labels a table's entries with the lab's service and node names. */
export function servicesOf(lab: Lab, table: ServiceTable): readonly LiveService[] {
  return table.services.map((entry): LiveService => {
    const service = lab.services.find((s) => entriesFor(table, s).some((f) => f.entry === entry));
    return {
      name: service?.name ?? entryWords(entry),
      entry: entryWords(entry),
      scheduler: entry.scheduler,
      reals: entry.reals.map((r) => ({
        node: nameIn(service, r) ?? nodeAt(lab, r.address)?.name ?? endpoint(r.address, r.port),
        address: endpoint(r.address, r.port),
        forward: r.forward,
        weight: r.weight,
        active: r.activeConnections,
        inactive: r.inactiveConnections,
        ...(r.rate ? { rate: r.rate.connections } : {}),
      })),
    };
  });
}
