import { createHash } from 'node:crypto';
import { posix } from 'node:path';
import { buildNodeConfig } from '../../cluster/provision/build-node-config.ts';
import { getNodeSysctls } from '../../cluster/provision/files.ts';
import { groupPoolableServers } from '../../cluster/server-pools.ts';
import { ObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import { type Bond, findBonds, getDirectors, getNode, requireDefined } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { type Fault, KEEPALIVED } from '../../core/model/step.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import type { NodeConfig, NodeFile } from '../../nodes/base/node-config.ts';
import type { ConfiguredTable } from '../../programs/drivers/configured-table.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { getMainPath } from '../../programs/index.ts';
import { resolveIncludes } from '../../programs/main-files.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Action } from './action.ts';

/** Separates the parts of a node's output. */
const MARKER = '--lvslab--';
/** A link in the output of `ip -json addr`. */
export interface LinkState {
  readonly ifname: string;
  readonly address?: string;
  readonly mtu: number;
  readonly flags: readonly string[];
  readonly addr_info: readonly { readonly local?: string; readonly prefixlen?: number }[];
}

const LINK_FIELDS = ['ifname', 'address', 'mtu', 'flags', 'addr_info', 'local', 'prefixlen'];
/** Consecutive contracts share a reading for this multiple of the time it took, which matters with many services. */
const REUSE_FACTOR = 10;

export type InspectedNode = Awaited<ReturnType<typeof inspectNode>>;
type NodeReading = { readonly expiresUs: number; readonly states: readonly (InspectedNode | null)[] };

const expectedConfigs = new WeakMap<Lab, ReadonlyMap<string, NodeConfig>>();

/** Returns a node's configuration with all of its sysctls. It is cached, because every contract compares with it. */
export function getExpectedConfig(lab: Lab, { name }: LabNode): NodeConfig {
  const build = (node: LabNode) => ({ ...buildNodeConfig(lab, node), sysctls: getNodeSysctls(lab, node) });
  if (!expectedConfigs.has(lab)) expectedConfigs.set(lab, new Map(lab.nodes.map((n) => [n.name, build(n)])));
  return requireDefined(expectedConfigs.get(lab)?.get(name), name);
}

/** Lists the stand-in servers that have the settings of an earlier one. In a new guest, nobody can have changed them. */
function listRepeatedServers({ lab, clock }: Testbed): readonly LabNode[] {
  if (!clock.isVirtual || !lab.representatives) return [];
  return groupPoolableServers(lab.nodes).flatMap((servers) => servers.slice(1));
}

/** Reads the state of nodes, in the given order. It is null for a server of a large cluster for which another one stands. */
export function createInspectAction(nodes: readonly LabNode[]): Action<NodeReading> {
  const name = 'inspect nodes';
  const run = async (testbed: Testbed) => {
    const { recording, lab } = testbed;
    const step = recording.entries('step').at(-2);
    const last = recording.entries('action').findLast((entry) => entry.name === name);
    const reading = last?.value as NodeReading | undefined;
    const followsContract =
      step && lab.scenario[step.step]?.kind === 'contract' && last && last.timeUs <= recording.stepStartUs;
    if (followsContract && reading?.states.length === nodes.length && recording.nowUs < reading.expiresUs)
      return reading;
    const repeated = new Set(listRepeatedServers(testbed).map((server) => server.name));
    const states = await Promise.all(
      nodes.map((node) => (repeated.has(node.name) ? null : inspectNode(testbed, node))),
    );
    return { states, expiresUs: recording.nowUs + REUSE_FACTOR * ((await testbed.sync()) - recording.nowUs) };
  };
  return { name, repeatMs: 250, run };
}

async function inspectNode(testbed: Testbed, node: LabNode) {
  const { files, sysctls: expectedSysctls } = getExpectedConfig(testbed.lab, node);
  const sysctls = Object.keys(expectedSysctls);
  const routes = node.routes.map((r) => r.to);
  const args = [MARKER, sysctls.join(' '), String(routes.length), ...routes, ...Object.keys(files)];
  const output = await testbed.run(node.name, scriptCommand('inspect-node', ...args));
  const [links = '', programs = '', sysctlLines = '', ...rest] = output.split(`${MARKER}\n`);
  if (rest.length !== routes.length + 1) throw new ObservationError(`could not read the state of ${node.name}`);
  return {
    links: JSON.parse(JSON.stringify(JSON.parse(links), LINK_FIELDS)) as LinkState[],
    programs,
    routes: rest.slice(0, routes.length),
    sysctls: Object.fromEntries(sysctls.map((name) => [name, findSysctlValue(sysctlLines, name)])),
    changedFiles: Object.entries(files).flatMap(([path, file]) =>
      rest.at(-1)?.includes(`${hashFile(node.files[path] ?? file)}  ${path}\n`) ? [] : path,
    ),
    balancerDifferences: node.kind === 'director' ? await testbed.getAdmin(node.name).findDifferences(testbed.lab) : [],
  };
}

/** Finds a value in the output of sysctl(8), which may swap the dots and slashes of a name. Empty if it is missing. */
function findSysctlValue(output: string, name: string): string {
  const toDotted = (text: string) => text.replaceAll('/', '.');
  const prefix = `${toDotted(name)} = `;
  const lines = output.split('\n').filter((line) => toDotted(line).startsWith(prefix));
  // A sysctl that is set under two spellings is printed twice.
  return [...new Set(lines.map((line) => line.slice(prefix.length)))].join('\n');
}

/** Returns the SHA-256 digest of a file's original content, as sha256sum(1) prints it. */
function hashFile(file: NodeFile): string {
  if (typeof file !== 'string' && file.external) return file.external.sha256;
  const bytes = typeof file === 'string' ? file : Buffer.from(file.base64, 'base64');
  return createHash('sha256').update(bytes).digest('hex');
}

/** Reads the current keepalived.conf of a reload's director, and the files that it may include. An earlier step may have edited them. */
export function createReadConfigurationAction(name: string, reload: Fault): Action<ConfiguredTable> {
  const { node: director, includedFiles } = reload;
  const run = async (testbed: Testbed) => {
    const node = getNode(testbed.lab, director);
    const [mainPath = getMainPath(KEEPALIVED)] = node.configPaths?.[KEEPALIVED] ?? [];
    const written = await testbed.run(director, ['cat', mainPath]);
    // The reader takes the file to be at its usual path.
    const text = mainPath === getMainPath(KEEPALIVED) ? written : resolveIncludes(written, posix.dirname(mainPath));
    const files = text.includes('include') ? { ...node.files, ...includedFiles } : {};
    for (const [path, file] of Object.entries(files))
      if (!file.external)
        files[path] = { ...file, base64: (await testbed.tryRun(director, ['base64', '-w0', path])).stdout };
    return getDriver(node).parseConfiguredTable({ ...node, files }, text);
  };
  return { name, run };
}

/** Waits until the node's LACP bonds use all their members. Returns the names of those that do not. */
export async function waitForBonds(testbed: Testbed, node: LabNode, timeoutMs: number): Promise<readonly string[]> {
  const segments = node.interfaces.map((i) => i.segment);
  const degraded: string[] = [];
  for (const bond of findBonds(node, segments).filter(({ mode }) => mode === 4))
    if (!(await testbed.poll(() => isBondComplete(testbed, node, bond), timeoutMs, 200))) degraded.push(bond.name);
  return degraded;
}

/**
 * Returns whether both ends of every member link are collecting and distributing (LACP port state 63). A DPDK bond is
 * inspected from its peer's kernel, and may be in state 61 because DPDK requests the slow LACP rate.
 */
async function isBondComplete(testbed: Testbed, node: LabNode, bond: Bond): Promise<boolean> {
  const isKernelBond = node.driver === undefined || getDriver(node).getKernelScope(testbed.lab, node).devices;
  const inspected = isKernelBond ? { node, bond } : findPeerBond(testbed.lab, node, bond);
  const text = await testbed.run(inspected.node.name, ['cat', `/proc/net/bonding/${inspected.bond.name}`]);
  const countPorts = (state: RegExp) => (text.match(state) ?? []).length;
  const fast = countPorts(/port state: 63$/gm);
  const slow = isKernelBond ? 0 : countPorts(/port state: 61$/gm);
  const memberCount = bond.over.length;
  return fast >= memberCount && fast + slow === 2 * memberCount;
}

/** Returns the bond at the other end of the links, or the bond itself if there is none. */
function findPeerBond(lab: Lab, node: LabNode, bond: Bond): { readonly node: LabNode; readonly bond: Bond } {
  const getSegmentKey = (owner: LabNode, { over }: Bond) =>
    owner.interfaces
      .flatMap((iface) => (over.includes(iface.name) ? iface.segment : []))
      .sort()
      .join();
  for (const other of lab.nodes.filter((n) => n !== node))
    for (const d of other.devices)
      if (d.kind === 'bond' && getSegmentKey(other, d) === getSegmentKey(node, bond)) return { node: other, bond: d };
  return { node, bond };
}

/** Returns the directors that have each VIP, by default the VRRP addresses of either version. */
export async function readVipOwners(
  testbed: Testbed,
  vips = testbed.lab.change?.vips ?? [],
): Promise<Readonly<Record<string, readonly string[]>>> {
  const directors = vips[0] ? getDirectors(testbed.lab).map(({ name }) => name) : [];
  const lists = await Promise.all(directors.map((name) => testbed.getAdmin(name).listAddresses()));
  const listOwners = (vip: string) =>
    directors.filter((_, i) => lists[i]?.some((own) => own.interface !== 'lo' && own.address.startsWith(`${vip}/`)));
  return Object.fromEntries(vips.map((vip) => [vip, listOwners(vip)]));
}
