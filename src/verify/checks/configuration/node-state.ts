import { getNetworkStack } from '../../../cluster/provision/files.ts';
import { isUnmodifiedNode } from '../../../core/model/customization.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  getAddressFamily,
  getInterfaceMtu,
  getNodeAddresses,
  getNodeVrrpInstances,
  getVrrpMember,
  type Link,
  listVrrpAddresses,
  requireDefined,
} from '../../../core/model/lookup.ts';
import { type Device, findRouteClaim, type Interface, type LabNode, type Route } from '../../../core/model/node.ts';
import { runsCustomCommand, type Step } from '../../../core/model/step.ts';
import { formatList } from '../../../core/text/format.ts';
import { IPV4_FORWARDING_SYSCTLS } from '../../../nodes/base/node-config.ts';
import {
  createInspectAction,
  getExpectedConfig,
  type InspectedNode,
  type LinkState,
} from '../../actions/node-state.ts';
import { createEndedProgramsAction } from '../../actions/programs.ts';
import type { ActionResult, Recording } from '../../recording/recording.ts';
import { type Evaluation, passIf, planCheck, type Stage } from '../check.ts';

/** Time allowed for an address or process to move between directors. */
const SETTLE_TIMEOUT_MS = 2000;

/**
 * Returns the steps before the contract of a service or an SNAT rule (the last contract if there are several); none if
 * the lab has no scenario.
 */
export function getStepsBeforeContract(lab: Lab, subject: string): readonly Step[] {
  const contractIndex = lab.scenario.findLastIndex(
    (s) => (s.kind === 'contract' && s.service === subject) || (s.kind === 'snat' && s.rule === subject),
  );
  return lab.scenario.slice(0, Math.max(contractIndex, 0));
}

/**
 * Checks that every node still matches the lab file: links, addresses, routes, sysctls, programs and configuration
 * files. Traffic alone would reveal much of this only later. For example, a wrong priority or a backup without
 * keepalived goes unnoticed until the next failover.
 */
export function planNodeStateCheck(lab: Lab, subject: string): Stage {
  const earlierSteps = getStepsBeforeContract(lab, subject);
  const nodes = lab.nodes.filter((n) => isUnmodifiedNode(n, earlierSteps));
  const customized = lab.nodes.filter((n) => !nodes.includes(n)).map((n) => n.name);
  const inspect = createInspectAction(nodes);
  const evaluate = (recording: Recording): Evaluation => {
    if (nodes.length === 0) return { verdict: 'measured', value: '0 nodes', actual: 'no nodes were compared' };
    const { states } = recording.result(inspect).value;
    const known = new Set(lab.nodes.flatMap((n) => [...getAllowedAddresses(lab, n)]));
    const problems = nodes.flatMap((node, i) =>
      states[i] === null ? [] : findDifferences(lab, node, requireDefined(states[i], node.name), known),
    );
    const count = states.filter((state) => state !== null).length;
    const matches =
      count < nodes.length ? `${count} nodes match, and stand for the other servers` : `all ${count} nodes match`;
    return { verdict: passIf(problems.length === 0), actual: problems.join('; ') || matches };
  };
  const expected = `links, addresses, routes, sysctls, programs and configuration files match the lab file on ${nodes.map((n) => n.name).join(', ') || '0 nodes'}${customized.length > 0 ? `; skipped ${customized.join(', ')} (configured by a custom script)` : ''}`;
  const check = { id: 'nodes.config', subject, expected, waitMs: SETTLE_TIMEOUT_MS, evaluate } as const;
  return { actions: [inspect], checks: [check] };
}

/** Checks that the programs of the lab file run on the nodes that `planNodeStateCheck` leaves to their setup scripts. */
export function planProgramCheck(lab: Lab, subject: string): readonly Stage[] {
  const earlierSteps = getStepsBeforeContract(lab, subject);
  const programs = lab.nodes
    .filter((node) => !node.isBlank && !isUnmodifiedNode(node, []) && !runsCustomCommand(node, earlierSteps))
    .flatMap((node) => (node.programs ?? []).map((program) => ({ node: node.name, ...program })))
    // A script of the user's may stop and start a proxy.
    .filter(({ isStandIn, check }) => !isStandIn && check === undefined);
  if (programs.length === 0) return [];
  const findEnded = createEndedProgramsAction(programs.map(({ node, name }) => ({ node, program: name })));
  const check = { id: 'program.running', subject, expected: 'the programs of the lab file are running' } as const;
  const evaluate = ({ value: ended }: ActionResult<readonly string[]>): Evaluation =>
    ended.length > 0
      ? { verdict: 'failed', actual: `${formatList(ended)} has ended; see the log of that node` }
      : { verdict: 'passed', actual: 'all are running' };
  return [planCheck(findEnded, check, evaluate)];
}

/** Describes how a node's state differs from the lab file. */
function findDifferences(lab: Lab, node: LabNode, state: InspectedNode, labAddresses: ReadonlySet<string>): string[] {
  const kernelStack = getNetworkStack(lab, node);
  const findState = ({ name }: Link) => state.links.find((s) => s.ifname === name);
  const interfaces = node.interfaces.filter((i) => kernelStack.links.includes(i));
  const allowed = getAllowedAddresses(lab, node);
  const unusedSysctls = node.routing ? listUnusedForwardingSysctls(lab) : [];
  const normalize = (value: string | number = '') => String(value).trim().replaceAll(/\s+/g, ' ');
  const problems = [
    ...interfaces.flatMap((i) => describeInterfaceProblems(node, i, findState(i))),
    ...(kernelStack.devices ? node.devices.flatMap((d) => describeDeviceProblems(d, findState(d))) : []),
    ...(kernelStack.addresses ? kernelStack.links : []).flatMap((l) =>
      l.addresses
        .filter((a) => !findState(l)?.addr_info.some((s) => s.local === a.address && s.prefixlen === a.prefix))
        .map((a) => `${l.name} is missing ${a.address}/${a.prefix}`),
    ),
    // For example, a real server that wrongly has a VIP does not respond to the director.
    ...state.links.flatMap((s) =>
      s.addr_info
        .filter(({ local = '' }) => labAddresses.has(local) && !allowed.has(local))
        .map(({ local }) => `${s.ifname} has ${local}, which belongs to another node`),
    ),
    ...(kernelStack.addresses ? node.routes : []).flatMap((route, i) =>
      findRouteClaim(node, route) ? [] : describeRouteProblems(route, state.routes[i] ?? ''),
    ),
    ...state.balancerDifferences,
    ...state.programs.split('\n').flatMap((line) => describeProgramProblems(node, line)),
    ...Object.entries(getExpectedConfig(lab, node).sysctls)
      .filter(([name]) => !unusedSysctls.includes(name))
      .filter(([name, value]) => normalize(state.sysctls[name]) !== normalize(value))
      .map(([name, value]) => `${name} is ${normalize(state.sysctls[name]) || 'missing'}, expected ${value}`),
    ...state.changedFiles.map((path) => `${path} has changed`),
  ];
  return problems.map((w) => `${node.name}: ${w}`);
}

/** Many a saved frr.conf turns off the forwarding of the address family that its network does not use. */
function listUnusedForwardingSysctls(lab: Lab): readonly string[] {
  const families = lab.nodes.flatMap(getNodeAddresses).map(getAddressFamily);
  return [
    ...(families.includes(4) ? [] : IPV4_FORWARDING_SYSCTLS),
    ...(families.includes(6) ? [] : ['net.ipv6.conf.all.forwarding']),
  ];
}

/**
 * Returns every address that a node may hold: its own, those of its role in services, and those that move between
 * directors.
 */
function getAllowedAddresses(lab: Lab, node: LabNode): ReadonlySet<string> {
  const { ip: commands } = getExpectedConfig(lab, node);
  const roleAddresses = commands.flatMap((line) => /^addr\S* \S+ ([^ /]+)\//.exec(line)?.[1] ?? []);
  const shared = [...lab.services.map((s) => s.vip), ...listVrrpAddresses(lab)];
  return new Set([
    ...getNodeAddresses(node),
    ...node.lips.map((l) => l.address),
    ...getNodeVrrpInstances(lab, node).flatMap((v) => getVrrpMember(v, node.name).ipvlan ?? []),
    ...(node.kni ?? []).map((k) => k.address),
    ...roleAddresses,
    ...(node.kind === 'director' ? shared : []),
  ]);
}

/** Returns what is wrong with a program, from its line `NAME STATE [PROCESS or EXIT CODE]`. */
function describeProgramProblems({ programs = [] }: LabNode, line: string): readonly string[] {
  const [name, state, code] = line.split(' ');
  // The requests show whether the master runs it.
  if (programs.some((program) => program.name === name && program.followsMaster)) return [];
  if (state === 'ended') return [`${name} exited with code ${code}`];
  return state === 'stopped' || state === 'paused' ? [`${name} is ${state}`] : [];
}

function describeInterfaceProblems(node: LabNode, iface: Interface, state: LinkState | undefined): readonly string[] {
  if (!state) return [`${iface.name} is missing`];
  // A bond overwrites the MAC addresses of its member interfaces.
  const isLowerDevice = node.devices.some((d) => 'over' in d && d.over.includes(iface.name));
  return [
    ...(state.flags.includes('UP') ? [] : [`${iface.name} is down`]),
    ...(state.mtu === getInterfaceMtu(node, iface) ? [] : [`${iface.name} has MTU ${state.mtu}`]),
    ...(isLowerDevice || state.address === iface.mac ? [] : [`${iface.name} has MAC address ${state.address}`]),
  ];
}

function describeDeviceProblems({ name, mtu }: Device, state: LinkState | undefined): readonly string[] {
  if (!state) return [`${name} is missing`];
  return mtu === undefined || state.mtu === mtu ? [] : [`${name} has MTU ${state.mtu}`];
}

function describeRouteProblems({ to, via, dev, gateways }: Route, output: string): readonly string[] {
  if (gateways) return gateways.flatMap((gateway) => describeRouteProblems({ to, via: gateway }, output));
  if (!via && !dev) return output.startsWith('blackhole') ? [] : [`no route to ${to}`];
  const nextHop = via ? `via ${via}` : `dev ${dev}`;
  const exists = ` ${output.replaceAll('\n', ' ')} `.includes(` ${nextHop} `);
  return exists ? [] : [`no route to ${to} ${nextHop}`];
}
