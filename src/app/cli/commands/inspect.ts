import { LABEL } from '../../../core/model/docker-labels.ts';
import { getDirectors, listServices } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { Service } from '../../../core/model/service.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import type { VrrpPacket } from '../../../core/net/packet.ts';
import { escapeToSingleLine } from '../../../core/text/escape.ts';
import { formatColumns } from '../../../core/text/format.ts';
import { realClock } from '../../../core/util/clock.ts';
import { describeJournalEntry, readJournal } from '../../../deploy/changes.ts';
import { LabExecutor, ObservationError } from '../../../deploy/executor.ts';
import { peekLabLock } from '../../../deploy/lab-lock.ts';
import type { LabDeployment, RunningLab } from '../../../deploy/lab-state.ts';
import {
  type DeploymentProblem,
  findDeploymentProblems,
  formatUpCommand,
  inspectDeployment,
  requireRunningLab,
} from '../../../deploy/observe.ts';
import { includesAddress, parseIpAddrOutput, SHOW_ADDRESSES_COMMAND } from '../../../nodes/base/devices.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import { formatTableEntryKey, type ServiceTable } from '../../../nodes/drivers/table-entry.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { CommandLimitError, type Container, type Engine } from '../../../runtime/engine/engine.ts';
import { EngineError, hasHttpStatus } from '../../../runtime/engine/engine-error.ts';
import { startPacketCapture } from '../../../runtime/fabric/capture.ts';
import { verifyWiring } from '../../../runtime/fabric/wiring.ts';
import { findAdvertSenders, isAdvertForInstance } from '../../../verify/analysis/vrrp-sender.ts';
import { commonArguments, commonFlags, defineCommand } from '../define-command.ts';
import { readLabName } from '../select.ts';
import { withSession } from '../session.ts';

export const inspectCommand = defineCommand({
  arguments: { lab: commonArguments.runningLab },
  flags: { json: commonFlags.json() },
  examples: ['lab inspect fnat-keepalived', 'lab inspect fnat-keepalived --json'],
  run: ({ lab = readLabName() }, options) => runInspect(lab, options),
});

/** Timeout for each command run in a node. */
const COMMAND_TIMEOUT_MS = 20_000;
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
async function runInspect(name: string, options: { json?: boolean }): Promise<number> {
  const { accessError, ...view } = await withSession({ quiet: true }, async ({ engine, signal }) => {
    const running = await inspectDeployment(engine, name);
    if (running.containers.length === 0) await requireRunningLab(engine, name); // throws an error that lists the running labs
    const { holder, unfinished, accessError } = await peekIfAllowed(engine, running);
    const usableLab =
      running.lab && running.fabric?.running && !accessError
        ? { ...running, lab: running.lab, fabric: running.fabric }
        : undefined;
    const vrrpStates = usableLab ? detectVrrpMasters(engine, usableLab, signal) : Promise.resolve([]);
    const [nodes, brokenLinks, changes] = await Promise.all([
      running.lab && !accessError
        ? Promise.all(running.lab.nodes.map((n) => inspectNode(engine, running, n, vrrpStates)))
        : [...running.nodes.values()].map(toNodeView),
      usableLab && holder === undefined ? findBrokenLinks(engine, usableLab) : [],
      usableLab ? readJournal(new LabExecutor(engine, usableLab, signal)) : [],
    ]);
    return {
      accessError,
      name: running.name,
      lab: running.lab?.lab ?? '',
      source: running.lab?.source ?? '',
      lockedBy: holder,
      activeChanges: changes.map(describeJournalEntry),
      broken: holder === undefined ? [...findDeploymentProblems(running, unfinished), ...brokenLinks] : [],
      segments: running.lab?.segments ?? [],
      services: running.lab ? listServices(running.lab) : [],
      vrrp: (await vrrpStates).map(({ vrrp, masters }) => ({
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
    print(escapeToSingleLine(`${view.name}  ${view.source}`));
    if (view.lockedBy !== undefined) print(escapeToSingleLine(`being started by ${view.lockedBy}`));
    if (view.activeChanges.length > 0)
      print(escapeToSingleLine(`active: ${view.activeChanges.join(', ')} (undo with \`lab heal ${view.name}\`)`));
    for (const { problem, fix } of view.broken)
      print(`BROKEN: ${escapeToSingleLine(problem)}\n        ${escapeToSingleLine(fix)}`);
    print(
      formatColumns([
        ['NODE', 'KIND', 'KERNEL', 'STATE', 'MEMORY', 'ADDRESSES', 'PROGRAMS'],
        ...view.nodes.map(formatNodeRow),
      ]),
    );
    for (const { name: instance, segment, id, masters } of view.vrrp)
      print(
        `${instance} (id ${id} on ${segment}): ${masters.map((m) => `${m.node} sends adverts, priority ${m.priority}`).join('; ') || 'no director sends adverts'}`,
      );
    for (const node of view.nodes) for (const message of node.unreadable) print(`${node.name}: ${message}`);
    for (const node of view.nodes)
      if (node.table && node.table.services.length + view.services.length > 0)
        print(
          `\n${node.name}${node.masterOf.length > 0 ? ` is master of ${node.masterOf.join(', ')}` : ' is backup'}\n${formatServiceTable(node.table)}`.trimEnd(),
        );
  }
  if (accessError) throw accessError;
  return 0;
}

/** Reads the lab's lock state, or returns the error if the engine forbids exec. */
async function peekIfAllowed(
  engine: Engine,
  running: LabDeployment,
): Promise<Awaited<ReturnType<typeof peekLabLock>> & { readonly accessError?: EngineError }> {
  try {
    return await peekLabLock(engine, running);
  } catch (error) {
    if (hasHttpStatus(error, 403)) return { accessError: error };
    throw error;
  }
}

async function findBrokenLinks(engine: Engine, running: RunningLab): Promise<readonly DeploymentProblem[]> {
  const { name, lab, fabric, nodes } = running;
  const { stdout } = await engine.exec(fabric.id, ['ip', '-json', 'link', 'show']);
  const runningNodes = lab.nodes.filter((n) => nodes.get(n.name)?.running);
  return verifyWiring(runningNodes, stdout).map((problem) => ({
    problem,
    fix: `run \`lab heal ${name}\` if a fault is active, otherwise \`${formatUpCommand(running)} --recreate\``,
  }));
}

const NOTHING_READ = { addresses: [], programs: [], memoryMb: 0, masterOf: [], unreadable: [] };

/** Describes a node from its container metadata alone. */
function toNodeView(container: Container): NodeView {
  const { labels, state } = container;
  const name = labels[LABEL.node] ?? container.name;
  return { name, kind: labels[LABEL.kind] ?? '', kernel: labels[LABEL.kernel] ?? '', state, ...NOTHING_READ };
}

/** The masters of a VRRP instance, according to captured adverts. */
interface VrrpState {
  readonly vrrp: VrrpInstance;
  readonly masters: readonly { readonly node: string; readonly priority: number }[];
}

/**
 * Captures until each VRRP instance has two adverts from one sender, which is long enough to detect a second master.
 */
async function detectVrrpMasters(
  engine: Engine,
  { lab, fabric }: RunningLab,
  signal: AbortSignal,
): Promise<readonly VrrpState[]> {
  if (lab.vrrp.length === 0) return [];
  const capture = await startPacketCapture(
    engine,
    fabric.id,
    [...new Set(lab.vrrp.map((v) => v.segment))],
    () => undefined,
  );
  try {
    const adverts = (v: VrrpInstance) =>
      capture.packetsSince(0).filter((p): p is VrrpPacket => isAdvertForInstance(v, p) && p.priority > 0);
    const hasRepeatedSender = (v: VrrpInstance) => {
      const sources = adverts(v).map((p) => p.srcMac);
      return sources.some((mac, i) => sources.indexOf(mac) !== i);
    };
    const timeoutMs = 2 * Math.max(...lab.vrrp.map((v) => v.advertIntervalMs)) + ADVERT_MARGIN_MS;
    await realClock.pollUntil(() => (lab.vrrp.every(hasRepeatedSender) ? true : undefined), {
      timeoutMs,
      intervalMs: 20,
      signal,
    });
    return lab.vrrp.map((vrrp) => ({
      vrrp,
      masters: findAdvertSenders(lab, vrrp, capture.packetsSince(0)).map((s) => ({
        node: s.node.name,
        priority: s.newest.priority,
      })),
    }));
  } finally {
    await capture.close();
  }
}

async function inspectNode(
  engine: Engine,
  running: LabDeployment,
  node: LabNode,
  vrrpStates: Promise<readonly VrrpState[]>,
): Promise<NodeView> {
  const container = running.nodes.get(node.name);
  if (!container) return { name: node.name, kind: node.kind, kernel: '', state: 'gone', ...NOTHING_READ };
  if (!container.running) return toNodeView(container);
  return inspectRunningNode(engine, running, node, container, vrrpStates).catch((error: unknown) => {
    // The node has just exited or is frozen.
    if (error instanceof EngineError) return { ...toNodeView(container), state: 'not responding' };
    throw error;
  });
}

async function inspectRunningNode(
  engine: Engine,
  { lab }: LabDeployment,
  node: LabNode,
  container: Container,
  vrrpStates: Promise<readonly VrrpState[]>,
): Promise<NodeView> {
  const unreadable: string[] = [];
  const run = async (command: readonly string[]) => {
    const argv = ['nodectl', 'exec', '--tether', '--', ...command];
    return (
      await engine.exec(container.id, argv, { timeoutMs: COMMAND_TIMEOUT_MS }).catch((error: unknown) => {
        if (!(error instanceof CommandLimitError)) throw error;
        unreadable.push(`\`${command.join(' ')}\` ${error.violation}`);
        return { stdout: '' };
      })
    ).stdout;
  };
  const isDirector = lab !== undefined && getDirectors(lab).includes(node);
  const admin = isDirector ? getDriver(node).createAdmin(run, node) : undefined;
  const [assigned, programText, memory, instances, serviceTable] = await Promise.all([
    tryRead(admin ? admin.listAddresses() : run(SHOW_ADDRESSES_COMMAND).then(parseIpAddrOutput), unreadable),
    run(['svc', 'status']),
    engine.getMemoryBytes(container.id),
    vrrpStates,
    admin && tryRead(admin.readTable(), unreadable),
  ]);
  const addresses = assigned ?? [];
  const isMasterFor = (s: Service) => {
    const instance = instances.find(({ vrrp }) => vrrp.addresses.some((a) => a.address === s.vip));
    return instance ? instance.masters.some((m) => m.node === node.name) : includesAddress(addresses, s.vip);
  };
  return {
    ...toNodeView(container),
    unreadable,
    addresses,
    programs: programText
      .trim()
      .split('\n')
      .filter((l) => l !== ''),
    memoryMb: Math.round(memory / 1024 / 1024),
    masterOf: isDirector
      ? listServices(lab)
          .filter(isMasterFor)
          .map((s) => s.name)
      : [],
    ...(serviceTable ? { table: serviceTable } : {}),
  };
}

/** Awaits `reading`. On an observation error, adds the message to `unreadable` and returns undefined. */
async function tryRead<T>(reading: Promise<T>, unreadable: string[]): Promise<T | undefined> {
  try {
    return await reading;
  } catch (error) {
    if (!(error instanceof ObservationError)) throw error;
    unreadable.push(error.message);
    return undefined;
  }
}

function formatNodeRow(node: NodeView): readonly string[] {
  return [
    node.name,
    node.kind,
    node.kernel,
    node.state,
    `${node.memoryMb} MB`,
    node.addresses.map((a) => `${a.interface} ${a.address}`).join(', '),
    node.programs.join(', '),
  ];
}

function formatServiceTable(serviceTable: ServiceTable): string {
  return formatColumns(
    serviceTable.services.flatMap((s) => [
      [
        formatTableEntryKey(s).replace(/^\S+/, (protocol) => protocol.toUpperCase()),
        s.scheduler,
        '',
        'active',
        'inactive',
        'connections',
        'per second',
      ],
      ...s.realServers.map((r) => [
        `  -> ${formatEndpoint(r.address, r.port)}`,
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
