// Copies the files and the state of blank nodes out of a running lab, and loads the lab again with them.

import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { copyMachineFiles, TABLE_PATH, withCopyFolder } from '../../config/derive/machine-files.ts';
import { mayBeStarting } from '../../config/derive/machines.ts';
import { withMachines } from '../../config/read.ts';
import type { Lab } from '../../core/model/lab.ts';
import { hasAddress, listServices } from '../../core/model/lookup.ts';
import { hasUnreadNodes, type Machine } from '../../core/model/machine.ts';
import type { LabNode } from '../../core/model/node.ts';
import { FIRST_EPHEMERAL_PORT } from '../../core/net/ports.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';
import {
  parseContents,
  parseLinks,
  parseMainFiles,
  parseProcesses,
  parseRestartDelayMs,
  parseTimeouts,
  parseUnits,
  readMachine,
  readProgramFiles,
  type Sections,
} from '../../deploy/machines/state.ts';
import { waitFor } from '../../deploy/wait.ts';
import { findMachineSupport } from '../../programs/drivers/index.ts';
import { getMainPath, listInstalledFiles } from '../../programs/index.ts';
import { listUnreadFiles } from '../../programs/main-files.ts';
import { parseListeners } from '../analysis/sockets.ts';

/** Covers a Pacemaker cluster that has just started. */
const STARTUP_TIMEOUT_MS = 90_000;
const LOCAL_ADDRESS = /^(127\.|::1$|fe80:)/;

function parseSockets(state: Sections): Machine['sockets'] {
  const processes = parseProcesses(state);
  return (state['listeners'] ?? []).flatMap((line) => {
    const pid = /pid=(\d+)/.exec(line)?.[1];
    const unit = processes.find((process) => process.pid === pid)?.unit;
    return parseListeners(line, '')
      .filter(({ protocol, port }) => protocol === 'tcp' || (pid !== undefined && port < FIRST_EPHEMERAL_PORT))
      .filter(({ address }) => !LOCAL_ADDRESS.test(address))
      .map(({ protocol, address, port }) => ({ protocol: protocol === 'udp' ? 'udp' : 'tcp', address, port, unit }));
  });
}

/** Writes a node's files into a folder, with what it runs that is in no file. */
function copyFiles(state: Sections, folder: string): Pick<Machine, 'root' | 'files'> {
  const contents = new Map(parseContents(state));
  const mainFiles = { ...parseMainFiles(state) };
  const running = [
    // FRR runs what was typed into vtysh, whether or not it has been saved.
    { program: 'frr', path: getMainPath('frr'), lines: state['frr'] },
    {
      program: 'ipvsadm',
      path: state['data-plane'] ? '/run/dpvs.ipc' : TABLE_PATH,
      lines: state['data-plane'] ?? state['ipvs-table'],
    },
  ];
  for (const { program, path, lines = [] } of running.filter((one) => one.lines?.length)) {
    contents.set(path, Buffer.from(`${lines.join('\n')}\n`));
    mainFiles[program] = [path];
  }
  return copyMachineFiles(mainFiles, contents, folder);
}

const FIREWALL_SECTIONS = ['iptables', 'ip6tables', 'iptables-legacy', 'ip6tables-legacy', 'nft'];

/** Adds a node's firewall rules if its table has a firewall mark, because only they say which packets that service gets. */
async function withMarkRules(executor: LabExecutor, node: string, state: Sections): Promise<Sections> {
  const hasMark = state['ipvs-table']?.some((line) => line.startsWith('-A -f '));
  if (!hasMark) return state;
  const network = Object.entries(await readMachine(executor, node, 'network'));
  return { ...state, ...Object.fromEntries(network.filter(([name]) => FIREWALL_SECTIONS.includes(name))) };
}

/** Describes a blank node from the output of `read-machine services`. Its files go into a subfolder with its name. */
export function toMachine(node: LabNode, state: Sections, folder: string): Machine {
  const addresses = parseLinks(state).flatMap(({ ifname, addr_info: info }) =>
    info.map(({ local }) => ({ address: local, device: ifname })),
  );
  const dataPlane = findMachineSupport(node)?.readNetwork(node, state);
  addresses.push(...(dataPlane?.addresses ?? []));
  return {
    node: node.name,
    ...(node.isCopy && { isCopy: true }),
    ...copyFiles(state, join(folder, node.name)),
    unreadFiles: listUnreadFiles(state['commands'] ?? [], parseContents(state)),
    addresses: addresses.filter(({ address }) => !LOCAL_ADDRESS.test(address) && !hasAddress(node, address)),
    ...(dataPlane?.routes && { routes: dataPlane.routes }),
    sockets: parseSockets(state),
    units: parseUnits(state).map(({ name, state: activeState, subState, isEnabled }) => ({
      name,
      isRunning: subState === 'running',
      hasFailed: activeState === 'failed',
      isEnabled,
      restartDelayMs: parseRestartDelayMs(state, name),
    })),
    processes: parseProcesses(state).map(({ name }) => name),
    hasFirewall: (state['nft'] ?? []).length > 0,
    firewallRules: FIREWALL_SECTIONS.flatMap((section) => state[section] ?? []).join('\n'),
    ipvsSysctls: state['ipvs-sysctls'] && Object.fromEntries(state['ipvs-sysctls'].map((line) => line.split(' = '))),
    timeouts: parseTimeouts(state),
  };
}

/** Loads a lab again with what its blank nodes have reported. Its messages name their files as `NODE:PATH`. */
export function withMachineStates(lab: Lab, states: ReadonlyMap<LabNode, Sections>) {
  const load = (folder: string) => {
    const machines = [...states].map(([node, state]) => toMachine(node, state, folder));
    return { lab: withMachines(lab, machines), machines };
  };
  return withCopyFolder(load, (node, path) => `${node}:${path}`);
}

function describeWait(noServiceReason: string): string {
  return `${noServiceReason}; waiting up to ${STARTUP_TIMEOUT_MS / 1000} s for a service to start`;
}

/**
 * Returns the lab with the services, timers and default scenario of what runs on its blank nodes. Does nothing if it has none, or
 * has been through this before.
 * @param waitsForStart Whether to wait for programs that may be about to add a VIP or a service.
 * @param note Reports once what was found, if the wait is for the first service.
 * @throws ObservationError if a blank node is not running.
 */
export async function discoverMachines(
  executor: LabExecutor,
  lab = executor.lab,
  waitsForStart = false,
  note?: (text: string) => void,
): Promise<Lab> {
  if (!hasUnreadNodes(lab)) return lab;
  const readState = async (node: LabNode) => {
    const programPaths = Object.values(listInstalledFiles()).flatMap(([usual, ...others]) => [
      dirname(usual),
      ...others,
    ]);
    const hasFiles = ['director', 'switch'].includes(node.kind);
    const state = hasFiles
      ? readProgramFiles(executor, node.name, programPaths)
      : readMachine(executor, node.name, 'services');
    return [node, await withMarkRules(executor, node.name, await state)] as const;
  };
  const listTimers = (one: Lab) => listServices(one).flatMap(({ unknownTimers }) => unknownTimers ?? []);
  let found = lab;
  const hasStarted = async () => {
    const previous = listTimers(found);
    const states = await Promise.all(lab.nodes.filter(({ isBlank }) => isBlank).map(readState));
    const result = withMachineStates(lab, new Map(states));
    const isStarting = waitsForStart && mayBeStarting(result.lab, result.machines);
    const { noServiceReason } = result.lab;
    const isFirstReading = found === lab;
    if (isStarting && isFirstReading && noServiceReason !== undefined) note?.(describeWait(noServiceReason));
    found = result.lab;
    // The faults are planned for the active director, and a backup can have the VIP for a moment after a restart.
    const hasSettled = isDeepStrictEqual(previous, listTimers(found));
    return !waitsForStart || (hasSettled && !isStarting);
  };
  await waitFor(executor, hasStarted, { timeoutMs: STARTUP_TIMEOUT_MS, intervalMs: 3000 });
  return found;
}
