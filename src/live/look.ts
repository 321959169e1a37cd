import { entriesFor, entryWords } from '../drivers/entry.ts';
import { driverOf } from '../drivers/index.ts';
import type { ServiceTable, TableReal } from '../drivers/service-table.ts';
import { LOOK, Overrun } from '../engine/engine.ts';
import { Refusal } from '../engine/refusal.ts';
import type { Lab } from '../model/lab.ts';
import { directors, nodeAt, realName } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { endpoint } from '../net/cidr.ts';
import { brokenOf } from '../plan/broken.ts';
import { CannotObserve, type Hand } from '../plan/hand.ts';
import { noted, wordsOf } from '../plan/journal.ts';
import type { Running } from '../plan/lab-state.ts';
import type { LiveNode, LiveService, LiveState, LiveTable } from './data.ts';
import type { FollowedTables } from './followed.ts';

/** Longest time for one look into a director, in milliseconds: a frozen one must not hold up the others. */
const LOOK_MS = 3000;

/** What a look at a lab shows: all of its state but what the wires and the probe tell. */
export type Looked = Pick<LiveState, 'nodes' | 'tables' | 'active' | 'trouble'>;

/** Looks at a running lab: its nodes, the tables of its directors, its active changes, and what is broken. */
export async function lookAt(hand: Hand, followed: FollowedTables): Promise<Looked> {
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

function nodeNow(running: Running, { name, kind }: LabNode, silent: readonly string[]): LiveNode {
  const container = running.nodes.get(name);
  const state = container ? (container.running && silent.includes(name) ? 'not answering' : container.state) : 'gone';
  return { name, kind, state };
}

/** Returns the table of a director; that it is silent if it does not answer in time, or has just ended. */
async function tableOf(
  hand: Hand,
  node: LabNode,
  tables: FollowedTables,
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
    // The image of a lab that an older version started may have no program that prints the table.
    const table = (followed && (await tables.table(hand, node.name, followed))) ?? (await control(run, node).table());
    return { node: node.name, services: servicesOf(lab, table) };
  } catch (error) {
    if (error instanceof CannotObserve || error instanceof Overrun || error instanceof Refusal)
      return { silent: node.name };
    throw error;
  }
}

/** Returns the name of a table's real server in the lab: by its address, and by its port if there are several. */
function nameIn(service: Service | undefined, { address, port }: TableReal): string | undefined {
  const here = service?.reals.filter((r) => r.address === address) ?? [];
  const real = here.find((r) => r.port === port) ?? here[0];
  return real && realName(real);
}

/** Returns the entries of a table under the names of the lab's services and nodes. */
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
