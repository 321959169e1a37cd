import { createHash } from 'node:crypto';
import { isUnmodifiedNode } from '../../core/model/customization.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNodeAddresses, getNodeVrrpInstances, getVrrpMember } from '../../core/model/lookup.ts';
import { getInterfaceMtu } from '../../core/model/mtu.ts';
import type { Device, Interface, LabNode, Route } from '../../core/model/node.ts';
import type { Step } from '../../core/model/step.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { ObservationError } from '../../deploy/executor.ts';
import type { NodeFile } from '../../nodes/base/node-config.ts';
import { buildNodeConfig } from '../../nodes/provision/build-node-config.ts';
import { getNetworkStack, getNodeSysctls } from '../../nodes/provision/files.ts';
import type { CheckSpec } from './check.ts';
import type { Testbed } from './testbed.ts';

/** Time allowed for an address or process to move between directors. */
const SETTLE_TIMEOUT_MS = 2000;

/** Separates the parts of a node's output. */
const MARKER = '--lvslab--';
/** A link in the output of `ip -json addr`. */
interface LinkState {
  readonly ifname: string;
  readonly address?: string;
  readonly mtu: number;
  readonly flags: readonly string[];
  readonly addr_info: readonly { readonly local?: string; readonly prefixlen?: number }[];
}

/**
 * Returns the steps before the contract of a service or an SNAT rule (the last contract if there are several); none if
 * the lab has no scenario.
 */
export function getStepsBeforeContract(lab: Lab, subject: string): readonly Step[] {
  const contractIndex = lab.scenario.findLastIndex((s) => s.kind === 'contract' && s.service === subject);
  return lab.scenario.slice(0, Math.max(contractIndex, 0));
}

/**
 * Checks that every node still matches the lab file: links, addresses, routes, sysctls, programs and configuration
 * files. Traffic alone would reveal much of this only later. For example, a wrong priority or a backup without
 * keepalived goes unnoticed until the next failover.
 */
export function buildNodeStateCheck(lab: Lab, subject: string): CheckSpec {
  const earlierSteps = getStepsBeforeContract(lab, subject);
  const nodes = lab.nodes.filter((n) => isUnmodifiedNode(n, earlierSteps));
  const customized = lab.nodes.filter((n) => !nodes.includes(n)).map((n) => n.name);
  return {
    id: 'nodes.config',
    subject,
    expected: `links, addresses, routes, sysctls, programs and configuration files match the lab file on ${nodes.map((n) => n.name).join(', ') || '0 nodes'}${customized.length > 0 ? `; skipped ${customized.join(', ')} (configured by a custom script)` : ''}`,
    timeoutMs: SETTLE_TIMEOUT_MS,
    intervalMs: 250,
    observe: (testbed) =>
      testbed.observeCached(`nodes ${nodes.map((n) => n.name).join()}`, async () => {
        const problems = (await Promise.all(nodes.map((n) => findDifferences(testbed, n)))).flat();
        return { ok: problems.length === 0, actual: problems.join('; ') || `all ${nodes.length} nodes match` };
      }),
  };
}

/** Describes how a node's state differs from the lab file. */
async function findDifferences(testbed: Testbed, node: LabNode): Promise<readonly string[]> {
  const kernelStack = getNetworkStack(testbed.lab, node);
  const sysctls = Object.entries(getNodeSysctls(testbed.lab, node));
  const files = Object.entries(buildNodeConfig(testbed.lab, node).files);
  const output = await testbed.run(
    node.name,
    scriptCommand(
      'inspect-node',
      MARKER,
      String(node.routes.length),
      ...node.routes.map((r) => r.to),
      String(sysctls.length),
      ...sysctls.map(([name]) => name),
      ...files.map(([path]) => path),
    ),
  );
  const [links = '', programs = '', ...rest] = output.split(`${MARKER}\n`);
  if (rest.length !== node.routes.length + sysctls.length + 1)
    throw new ObservationError(`could not read the state of ${node.name}`);
  const states = JSON.parse(links) as LinkState[];
  const problems = [
    ...(kernelStack.interfaces || kernelStack.addresses ? node.interfaces : []).flatMap((i) =>
      describeInterfaceProblems(node, i, states),
    ),
    ...(kernelStack.devices ? node.devices.flatMap((d) => describeDeviceProblems(d, states)) : []),
    ...(kernelStack.addresses ? [...node.interfaces, ...node.devices] : []).flatMap((l) =>
      l.addresses
        .filter(
          (a) =>
            !findLinkState(states, l.name)?.addr_info.some((s) => s.local === a.address && s.prefixlen === a.prefix),
        )
        .map((a) => `${l.name} is missing ${a.address}/${a.prefix}`),
    ),
    ...findForeignAddresses(testbed.lab, node, states),
    ...(kernelStack.addresses ? node.routes.flatMap((r, i) => describeRouteProblems(r, rest[i] ?? '')) : []),
    ...(node.kind === 'director' ? await testbed.getAdmin(node.name).findDifferences(testbed.lab) : []),
    ...programs.split('\n').flatMap(describeProgramProblems),
    ...sysctls.flatMap(([name, value], i) => {
      const actual = (rest[node.routes.length + i] ?? '').trim().replaceAll(/\s+/g, ' ');
      return actual === String(value).trim().replaceAll(/\s+/g, ' ')
        ? []
        : [`${name} is ${actual || 'missing'}, expected ${value}`];
    }),
    ...files.flatMap(([path, file]) =>
      rest.at(-1)?.includes(`${hashFile(file)}  ${path}\n`) ? [] : [`${path} has changed`],
    ),
  ];
  return problems.map((w) => `${node.name}: ${w}`);
}

/** Returns the SHA-256 digest of a file's original content, as sha256sum(1) prints it. */
function hashFile(file: NodeFile): string {
  const bytes = typeof file === 'string' ? file : Buffer.from(file.base64, 'base64');
  return createHash('sha256').update(bytes).digest('hex');
}

/**
 * Describes addresses on a node that belong to another node. For example, a real server that wrongly has a VIP does not
 * respond to the director.
 */
function findForeignAddresses(lab: Lab, node: LabNode, states: readonly LinkState[]): readonly string[] {
  const allowed = getAllowedAddresses(lab, node);
  const others = new Set(lab.nodes.flatMap((n) => [...getAllowedAddresses(lab, n)]).filter((a) => !allowed.has(a)));
  return states.flatMap((s) =>
    s.addr_info.flatMap(({ local = '' }) =>
      others.has(local) ? [`${s.ifname} has ${local}, which belongs to another node`] : [],
    ),
  );
}

/**
 * Returns every address that a node may hold: its own, those of its role in services, and those that move between
 * directors.
 */
function getAllowedAddresses(lab: Lab, node: LabNode): ReadonlySet<string> {
  const roleAddresses = buildNodeConfig(lab, node).ip.flatMap(
    (line) => /^addr\S* \S+ ([^ /]+)\//.exec(line)?.[1] ?? [],
  );
  const shared =
    node.kind === 'director'
      ? [...lab.services.map((s) => s.vip), ...lab.vrrp.flatMap((v) => v.addresses.map((a) => a.address))]
      : [];
  return new Set([
    ...getNodeAddresses(node),
    ...node.lips.map((l) => l.address),
    ...getNodeVrrpInstances(lab, node).flatMap((v) => getVrrpMember(v, node.name).ipvlan ?? []),
    ...(node.kni ?? []).map((k) => k.address),
    ...roleAddresses,
    ...shared,
  ]);
}

function findLinkState(states: readonly LinkState[], name: string): LinkState | undefined {
  return states.find((s) => s.ifname === name);
}

/** Returns what is wrong with a program, from its line `NAME STATE [PROCESS or EXIT CODE]`. */
function describeProgramProblems(line: string): readonly string[] {
  const [name, state, code] = line.split(' ');
  if (state === 'ended') return [`${name} exited with code ${code}`];
  return state === 'stopped' || state === 'paused' ? [`${name} is ${state}`] : [];
}

function describeInterfaceProblems(node: LabNode, iface: Interface, states: readonly LinkState[]): readonly string[] {
  const state = findLinkState(states, iface.name);
  if (!state) return [`${iface.name} is missing`];
  // A bond overwrites the MAC addresses of its member interfaces.
  const isLowerDevice = node.devices.some((d) => 'over' in d && d.over.includes(iface.name));
  return [
    ...(state.flags.includes('UP') ? [] : [`${iface.name} is down`]),
    ...(state.mtu === getInterfaceMtu(node, iface) ? [] : [`${iface.name} has MTU ${state.mtu}`]),
    ...(isLowerDevice || state.address === iface.mac ? [] : [`${iface.name} has MAC address ${state.address}`]),
  ];
}

function describeDeviceProblems({ name, mtu }: Device, states: readonly LinkState[]): readonly string[] {
  const state = findLinkState(states, name);
  if (!state) return [`${name} is missing`];
  return mtu === undefined || state.mtu === mtu ? [] : [`${name} has MTU ${state.mtu}`];
}

function describeRouteProblems({ to, via, dev }: Route, output: string): readonly string[] {
  if (!via && !dev) return output.startsWith('blackhole') ? [] : [`no route to ${to}`];
  const nextHop = via ? `via ${via}` : `dev ${dev}`;
  const exists = ` ${output.replaceAll('\n', ' ')} `.includes(` ${nextHop} `);
  return exists ? [] : [`no route to ${to} ${nextHop}`];
}
