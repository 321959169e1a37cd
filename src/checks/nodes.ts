import { createHash } from 'node:crypto';
import { stackOf, sysctlsOf } from '../layout/files.ts';
import { partOf } from '../layout/part-of.ts';
import { isAsMade } from '../model/customization.ts';
import type { Lab } from '../model/lab.ts';
import { addressesOf, instancesOf, memberOf } from '../model/lookup.ts';
import { cardMtu } from '../model/mtu.ts';
import type { Device, Interface, LabNode, Route } from '../model/node.ts';
import type { Step } from '../model/step.ts';
import type { NodeFile } from '../nodes/part.ts';
import { ObservationError } from '../plan/hand.ts';
import { script } from '../shell.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';

/** Time allowed for an address or process to move between directors. */
const SETTLES_MS = 2000;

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
export function stepsBefore(lab: Lab, subject: string): readonly Step[] {
  const contract = lab.scenario.findLastIndex((s) => s.kind === 'contract' && s.service === subject);
  return lab.scenario.slice(0, Math.max(contract, 0));
}

/**
 * Checks that every node still matches the lab file: links, addresses, routes, sysctls, programs and configuration
 * files. Traffic alone would reveal much of this only later. For example, a wrong priority or a backup without
 * keepalived goes unnoticed until the next failover.
 */
export function nodesCheck(lab: Lab, subject: string): CheckSpec {
  const before = stepsBefore(lab, subject);
  const nodes = lab.nodes.filter((n) => isAsMade(n, before));
  const free = lab.nodes.filter((n) => !nodes.includes(n)).map((n) => n.name);
  return {
    id: 'nodes.config',
    subject,
    promise: `links, addresses, routes, sysctls, programs and configuration files match the lab file on ${nodes.map((n) => n.name).join(', ') || '0 nodes'}${free.length > 0 ? `; skipped ${free.join(', ')} (configured by a custom script)` : ''}`,
    within: SETTLES_MS,
    every: 250,
    look: (bed) =>
      bed.shared(`nodes ${nodes.map((n) => n.name).join()}`, async () => {
        const wrong = (await Promise.all(nodes.map((n) => differences(bed, n)))).flat();
        return { ok: wrong.length === 0, seen: wrong.join('; ') || `all ${nodes.length} nodes match` };
      }),
  };
}

/** Describes how a node's state differs from the lab file. */
async function differences(bed: Testbed, node: LabNode): Promise<readonly string[]> {
  const kernelHas = stackOf(bed.lab, node);
  const sysctls = Object.entries(sysctlsOf(bed.lab, node));
  const files = Object.entries(partOf(bed.lab, node).files);
  const output = await bed.run(
    node.name,
    script(
      'inspect-node',
      MARKER,
      ...[String(node.routes.length), ...node.routes.map((r) => r.to)],
      ...[String(sysctls.length), ...sysctls.map(([name]) => name)],
      ...files.map(([path]) => path),
    ),
  );
  const [links = '', programs = '', ...rest] = output.split(`${MARKER}\n`);
  if (rest.length !== node.routes.length + sysctls.length + 1)
    throw new ObservationError(`could not read the state of ${node.name}`);
  const states = JSON.parse(links) as LinkState[];
  const words = [
    ...(kernelHas.cards || kernelHas.addresses ? node.interfaces : []).flatMap((i) => cardWords(node, i, states)),
    ...(kernelHas.devices ? node.devices.flatMap((d) => deviceWords(d, states)) : []),
    ...(kernelHas.addresses ? [...node.interfaces, ...node.devices] : []).flatMap((l) =>
      l.addresses
        .filter(
          (a) => !stateOf(states, l.name)?.addr_info.some((s) => s.local === a.address && s.prefixlen === a.prefix),
        )
        .map((a) => `${l.name} is missing ${a.address}/${a.prefix}`),
    ),
    ...unexpectedOn(bed.lab, node, states),
    ...(kernelHas.addresses ? node.routes.flatMap((r, i) => routeWords(r, rest[i] ?? '')) : []),
    ...(node.kind === 'director' ? await bed.control(node.name).differences(bed.lab) : []),
    ...programs.split('\n').flatMap(programWords),
    ...sysctls.flatMap(([name, value], i) => {
      const seen = (rest[node.routes.length + i] ?? '').trim().replaceAll(/\s+/g, ' ');
      return seen === String(value).trim().replaceAll(/\s+/g, ' ')
        ? []
        : [`${name} is ${seen || 'missing'}, expected ${value}`];
    }),
    ...files.flatMap(([path, file]) =>
      rest.at(-1)?.includes(`${digestOf(file)}  ${path}\n`) ? [] : [`${path} has changed`],
    ),
  ];
  return words.map((w) => `${node.name}: ${w}`);
}

/** Returns the SHA-256 digest of a file's original content, as sha256sum(1) prints it. */
function digestOf(file: NodeFile): string {
  const bytes = typeof file === 'string' ? file : Buffer.from(file.base64, 'base64');
  return createHash('sha256').update(bytes).digest('hex');
}

/**
 * Describes addresses on a node that belong to another node. For example, a real server that wrongly has a VIP does not
 * respond to the director.
 */
function unexpectedOn(lab: Lab, node: LabNode, states: readonly LinkState[]): readonly string[] {
  const own = addressesMeant(lab, node);
  const others = new Set(lab.nodes.flatMap((n) => [...addressesMeant(lab, n)]).filter((a) => !own.has(a)));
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
function addressesMeant(lab: Lab, node: LabNode): ReadonlySet<string> {
  const brought = partOf(lab, node).ip.flatMap((line) => /^addr\S* \S+ ([^ /]+)\//.exec(line)?.[1] ?? []);
  const shared =
    node.kind === 'director'
      ? [...lab.services.map((s) => s.vip), ...lab.vrrp.flatMap((v) => v.addresses.map((a) => a.address))]
      : [];
  return new Set([
    ...addressesOf(node),
    ...node.lips.map((l) => l.address),
    ...instancesOf(lab, node).flatMap((v) => memberOf(v, node.name).ipvlan ?? []),
    ...(node.kni ?? []).map((k) => k.address),
    ...brought,
    ...shared,
  ]);
}

function stateOf(states: readonly LinkState[], name: string): LinkState | undefined {
  return states.find((s) => s.ifname === name);
}

/** Returns what is wrong with a program, from its line `NAME STATE [PROCESS or EXIT CODE]`. */
function programWords(line: string): readonly string[] {
  const [name, state, code] = line.split(' ');
  if (state === 'ended') return [`${name} exited with code ${code}`];
  return state === 'stopped' || state === 'paused' ? [`${name} is ${state}`] : [];
}

function cardWords(node: LabNode, card: Interface, states: readonly LinkState[]): readonly string[] {
  const state = stateOf(states, card.name);
  if (!state) return [`${card.name} is missing`];
  // A bond overwrites the MAC addresses of its member interfaces.
  const under = node.devices.some((d) => 'over' in d && d.over.includes(card.name));
  return [
    ...(state.flags.includes('UP') ? [] : [`${card.name} is down`]),
    ...(state.mtu === cardMtu(node, card) ? [] : [`${card.name} has MTU ${state.mtu}`]),
    ...(under || state.address === card.mac ? [] : [`${card.name} has MAC address ${state.address}`]),
  ];
}

function deviceWords({ name, mtu }: Device, states: readonly LinkState[]): readonly string[] {
  const state = stateOf(states, name);
  if (!state) return [`${name} is missing`];
  return mtu === undefined || state.mtu === mtu ? [] : [`${name} has MTU ${state.mtu}`];
}

function routeWords({ to, via, dev }: Route, shown: string): readonly string[] {
  const way = via ? ` via ${via} ` : dev ? ` dev ${dev} ` : '';
  const there = way === '' ? shown.startsWith('blackhole') : ` ${shown.replaceAll('\n', ' ')} `.includes(way);
  return there ? [] : [`no route to ${to}${way.trimEnd()}`];
}
