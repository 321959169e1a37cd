import { isAdvertOf, senders } from '../checks/sender.ts';
import { table } from '../columns.ts';
import { entryWords } from '../drivers/entry.ts';
import { driverOf } from '../drivers/index.ts';
import type { ServiceTable } from '../drivers/service-table.ts';
import { CommandLimitError, type Container, type Engine } from '../engine/engine.ts';
import { EngineError, isStatus } from '../engine/refusal.ts';
import { eventually } from '../eventually.ts';
import { openWire } from '../fabric/capture.ts';
import { verifyWiring } from '../fabric/wiring.ts';
import { LABEL } from '../model/docker-labels.ts';
import { directors } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { endpoint } from '../net/cidr.ts';
import type { VrrpPacket } from '../net/packet.ts';
import { holds, readAddresses, TELL_ADDRESSES } from '../nodes/addresses.ts';
import { print, printJson } from '../output/print.ts';
import { brokenOf, type DeploymentProblem, upCommand } from '../plan/broken.ts';
import { LabExecutor, ObservationError } from '../plan/hand.ts';
import { peek } from '../plan/hold.ts';
import { noted, wordsOf } from '../plan/journal.ts';
import type { LabDeployment, RunningLab } from '../plan/lab-state.ts';
import { mustRun, observe } from '../plan/observe.ts';
import { visibleLine } from '../visible.ts';
import { withSession } from './session.ts';

/** Timeout for each command run in a node. */
const LOOK_MS = 20_000;
/** Extra time allowed for a late advert. */
const ADVERT_MARGIN_MS = 500;

interface NodeView {
  readonly name: string;
  readonly kind: string;
  readonly kernel: string;
  readonly state: string;
  /** The addresses currently assigned, as reported by the node's kernel. */
  readonly addresses: readonly { readonly interface: string; readonly address: string }[];
  /** One status line per program. */
  readonly programs: readonly string[];
  readonly memoryMb: number;
  /**
   * The services for which this node is the active director: it sends their VRRP adverts or, without VRRP, has their
   * VIP.
   */
  readonly masterOf: readonly string[];
  readonly table?: ServiceTable;
  /** Errors from commands whose output could not be read. */
  readonly unreadable: readonly string[];
}

/**
 * `lab inspect`: shows a lab's current state as read from its nodes, with active faults and other changes. For a broken
 * lab, also shows what is broken and how to repair it.
 * @throws EngineError after printing the container states, if the engine forbids exec.
 */
export async function inspect(name: string, options: { json?: boolean }): Promise<number> {
  const { refused, ...view } = await withSession({ quiet: true }, async ({ engine, signal }) => {
    const running = await observe(engine, name);
    if (running.containers.length === 0) await mustRun(engine, name); // throws an error that lists the running labs
    const { by, unfinished, refused } = await peekIfAllowed(engine, running);
    const whole =
      running.lab && running.fabric?.running && !refused
        ? { ...running, lab: running.lab, fabric: running.fabric }
        : undefined;
    const heard = whole ? listen(engine, whole, signal) : Promise.resolve([]);
    const [nodes, wires, changes] = await Promise.all([
      running.lab && !refused
        ? Promise.all(running.lab.nodes.map((n) => look(engine, running, n, heard)))
        : [...running.nodes.values()].map(containerView),
      whole && by === undefined ? brokenWires(engine, whole) : [],
      whole ? noted(new LabExecutor(engine, whole, signal)) : [],
    ]);
    return {
      refused,
      name: running.name,
      lab: running.lab?.lab ?? '',
      source: running.lab?.source ?? '',
      lockedBy: by,
      activeChanges: changes.map(wordsOf),
      broken: by === undefined ? [...brokenOf(running, unfinished), ...wires] : [],
      segments: running.lab?.segments ?? [],
      services: running.lab?.services ?? [],
      vrrp: (await heard).map(({ vrrp, masters }) => ({
        name: vrrp.name,
        segment: vrrp.segment,
        id: vrrp.id,
        masters,
      })),
      nodes,
    };
  });
  if (options.json) printJson(view);
  else {
    print(`${visibleLine(`${view.name}  ${view.source}`)}`);
    if (view.lockedBy !== undefined) print(visibleLine(`being brought up by ${view.lockedBy}`));
    if (view.activeChanges.length > 0)
      print(visibleLine(`active: ${view.activeChanges.join(', ')} (\`lab heal ${view.name}\` undoes it)`));
    for (const { problem: what, fix: mend } of view.broken)
      print(`BROKEN: ${visibleLine(what)}\n        ${visibleLine(mend)}`);
    print(table([['NODE', 'KIND', 'KERNEL', 'STATE', 'MEMORY', 'ADDRESSES', 'PROGRAMS'], ...view.nodes.map(nodeRow)]));
    for (const { name: instance, segment, id, masters } of view.vrrp)
      print(
        `${instance} (id ${id} on ${segment}): ${masters.map((m) => `${m.node} sends adverts, priority ${m.priority}`).join('; ') || 'no director sends adverts'}`,
      );
    for (const node of view.nodes) for (const what of node.unreadable) print(`${node.name}: ${what}`);
    for (const node of view.nodes)
      if (node.table)
        print(
          `\n${node.name}${node.masterOf.length > 0 ? ` is master of ${node.masterOf.join(', ')}` : ' is backup'}\n${tableText(node.table)}`,
        );
  }
  if (refused) throw refused;
  return 0;
}

/** Reads the lab's lock state, or returns the error if the engine forbids exec. */
async function peekIfAllowed(
  engine: Engine,
  running: LabDeployment,
): Promise<Awaited<ReturnType<typeof peek>> & { readonly refused?: EngineError }> {
  try {
    return await peek(engine, running);
  } catch (error) {
    if (isStatus(error, 403)) return { refused: error };
    throw error;
  }
}

async function brokenWires(engine: Engine, running: RunningLab): Promise<readonly DeploymentProblem[]> {
  const { name, lab, fabric, nodes } = running;
  const { stdout } = await engine.exec(fabric.id, ['ip', '-json', 'link', 'show']);
  const up = lab.nodes.filter((n) => nodes.get(n.name)?.running);
  return verifyWiring(up, stdout).map((what) => ({
    problem: what,
    fix: `run \`lab heal ${name}\` if a fault is active, otherwise \`${upCommand(running)} --recreate\``,
  }));
}

/** Describes a node from its container metadata alone. */
function containerView(container: Container): NodeView {
  const { labels, state } = container;
  return {
    name: labels[LABEL.node] ?? container.name,
    kind: labels[LABEL.kind] ?? '',
    kernel: labels[LABEL.kernel] ?? '',
    state,
    addresses: [],
    programs: [],
    memoryMb: 0,
    masterOf: [],
    unreadable: [],
  };
}

/** The masters of a VRRP instance, according to captured adverts. */
interface VrrpState {
  readonly vrrp: VrrpInstance;
  readonly masters: readonly { readonly node: string; readonly priority: number }[];
}

/**
 * Captures until each VRRP instance has two adverts from one sender, which is long enough to detect a second master.
 */
async function listen(engine: Engine, { lab, fabric }: RunningLab, signal: AbortSignal): Promise<readonly VrrpState[]> {
  if (lab.vrrp.length === 0) return [];
  const wire = await openWire(engine, fabric.id, [...new Set(lab.vrrp.map((v) => v.segment))], () => undefined);
  try {
    const adverts = (v: VrrpInstance) =>
      wire.since(0).filter((p): p is VrrpPacket => isAdvertOf(v, p) && p.priority > 0);
    const twice = (v: VrrpInstance) => {
      const sources = adverts(v).map((p) => p.srcMac);
      return sources.some((mac, i) => sources.indexOf(mac) !== i);
    };
    const within = 2 * Math.max(...lab.vrrp.map((v) => v.advert)) + ADVERT_MARGIN_MS;
    await eventually(() => (lab.vrrp.every(twice) ? true : undefined), { within, every: 20, signal });
    return lab.vrrp.map((vrrp) => ({
      vrrp,
      masters: senders(lab, vrrp, wire.since(0)).map((s) => ({ node: s.node.name, priority: s.newest.priority })),
    }));
  } finally {
    await wire.close();
  }
}

async function look(
  engine: Engine,
  running: LabDeployment,
  node: LabNode,
  heard: Promise<readonly VrrpState[]>,
): Promise<NodeView> {
  const container = running.nodes.get(node.name);
  if (!container) {
    const nothing = { kernel: '', addresses: [], programs: [], memoryMb: 0, masterOf: [], unreadable: [] };
    return { name: node.name, kind: node.kind, state: 'gone', ...nothing };
  }
  if (!container.running) return containerView(container);
  return lookInto(engine, running, node, container, heard).catch((error: unknown) => {
    // The node has just exited or is frozen.
    if (error instanceof EngineError) return { ...containerView(container), state: 'not responding' };
    throw error;
  });
}

async function lookInto(
  engine: Engine,
  { lab }: LabDeployment,
  node: LabNode,
  container: Container,
  heard: Promise<readonly VrrpState[]>,
): Promise<NodeView> {
  const unreadable: string[] = [];
  const run = async (command: readonly string[]) => {
    const all = ['nodectl', 'exec', '--tether', '--', ...command];
    return (
      await engine.exec(container.id, all, { within: LOOK_MS }).catch((error: unknown) => {
        if (!(error instanceof CommandLimitError)) throw error;
        unreadable.push(`\`${command.join(' ')}\` ${error.what}`);
        return { stdout: '' };
      })
    ).stdout;
  };
  const isDirector = lab !== undefined && directors(lab).includes(node);
  const control = isDirector ? driverOf(node).control(run, node) : undefined;
  const [held, programText, memory, instances, serviceTable] = await Promise.all([
    readable(control ? control.addressesHeld() : run(TELL_ADDRESSES).then(readAddresses), unreadable),
    run(['svc', 'status']),
    engine.memory(container.id),
    heard,
    control && readable(control.table(), unreadable),
  ]);
  const addresses = held ?? [];
  const has = (s: Service) => {
    const moved = instances.find((h) => h.vrrp.services.includes(s.name));
    return moved ? moved.masters.some((m) => m.node === node.name) : holds(addresses, s.vip);
  };
  return {
    ...containerView(container),
    unreadable,
    addresses,
    programs: programText
      .trim()
      .split('\n')
      .filter((l) => l !== ''),
    memoryMb: Math.round(memory / 1024 / 1024),
    masterOf: isDirector ? lab.services.filter(has).map((s) => s.name) : [],
    ...(serviceTable ? { table: serviceTable } : {}),
  };
}

/** Awaits `reading`. On an observation error, adds the message to `unreadable` and returns undefined. */
async function readable<T>(reading: Promise<T>, unreadable: string[]): Promise<T | undefined> {
  try {
    return await reading;
  } catch (error) {
    if (!(error instanceof ObservationError)) throw error;
    unreadable.push(error.message);
    return undefined;
  }
}

function nodeRow(n: NodeView): readonly string[] {
  return [
    n.name,
    n.kind,
    n.kernel,
    n.state,
    `${n.memoryMb} MB`,
    n.addresses.map((a) => `${a.interface} ${a.address}`).join(', '),
    n.programs.join(', '),
  ];
}

function tableText(t: ServiceTable): string {
  return table(
    t.services.flatMap((s) => [
      [
        entryWords(s).replace(/^\S+/, (protocol) => protocol.toUpperCase()),
        s.scheduler,
        '',
        'active',
        'inactive',
        'connections',
        'per second',
      ],
      ...s.reals.map((r) => [
        `  -> ${endpoint(r.address, r.port)}`,
        r.forward,
        `weight ${r.weight}`,
        String(r.activeConnections),
        String(r.inactiveConnections),
        String(r.stats?.connections ?? ''),
        String(r.rate?.connections ?? ''),
      ]),
    ]),
  );
}
