import { requireDefined } from '../../core/model/lookup.ts';
import { type Address, subnetContains } from '../../core/net/cidr.ts';
import { getPortDevice } from '../keepalived/read-dpvs.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';
import type { ImportContext } from './context.ts';
import type { SharedVrrpInstance } from './directors.ts';
import { type ImportListItem, type ImportSection, toYamlMap } from './document.ts';
import { findInferredSegment, formatInferredSubnet } from './segments.ts';
import { formatSnatRanges, getCoveringSubnet, type InferredSnatRule } from './snat.ts';
import { rankMembers } from './steps.ts';

function getOrigin({ name }: InferredSnatRule) {
  return { kind: 'lab', name: 'the lab', part: `an SNAT rule:${name}` } as const;
}

/** Returns a director's address next to a host. It is a VRRP address if there is one. */
function findGateway(host: Address, director: string, { topology, instances }: ImportContext): Address | undefined {
  const subnet = findInferredSegment(topology.segments, host)?.subnets.find((s) => subnetContains(s, host));
  return [...instances.flatMap(({ instance }) => instance.vips), ...(topology.directors.get(director) ?? [])]
    .map(({ address }) => address)
    .find((address) => subnet && subnetContains(subnet, address));
}

function findInstance(address: Address | undefined, { instances }: ImportContext): SharedVrrpInstance | undefined {
  return instances.find(({ instance }) => instance.vips.some((vip) => vip.address.text === address?.text));
}

/** Returns the director that receives a rule's traffic while all are healthy, if VRRP decides that. */
function findMaster({ config, inside, director }: InferredSnatRule, context: ImportContext): string | undefined {
  const shared = findInstance(config.to, context) ?? findInstance(findGateway(inside, director, context), context);
  return shared && rankMembers(shared)[0]?.director;
}

/** Returns whether a director translates to an address that VRRP does not manage. */
export function hasFixedSnatAddress(director: string, context: ImportContext): boolean {
  return context.topology.snat.some((rule) => rule.director === director && !findInstance(rule.config.to, context));
}

/** Returns whether a rule has the fixed address of a director that receives its traffic only after a failover. */
function isStandby(rule: InferredSnatRule, context: ImportContext): boolean {
  return !findInstance(rule.config.to, context) && (findMaster(rule, context) ?? rule.director) !== rule.director;
}

/**
 * Lists the rules that must work when `backup` has replaced `master`. A rule with a fixed address is replaced by the
 * backup's rule for the same packets. If there is none, it stays in the list and fails, as the traffic would.
 */
export function listSnatRulesAfterTakeover(master: string, backup: string, context: ImportContext): readonly string[] {
  const { snat } = context.topology;
  const standby = snat.filter((rule) => rule.director === backup && isStandby(rule, context));
  const covers = (other: InferredSnatRule, rule: InferredSnatRule) =>
    formatSnatRanges(other.config) === formatSnatRanges(rule.config) &&
    rule.protocols.every((protocol) => other.protocols.includes(protocol));
  const orphaned = snat.filter((rule) => !isStandby(rule, context) && !standby.some((other) => covers(other, rule)));
  return [...orphaned, ...standby].filter((rule) => findMaster(rule, context) === master).map(({ name }) => name);
}

/** Adds an inside and an outside host for each SNAT rule. */
export function addSnatHosts(nodes: ImportSection, context: ImportContext): void {
  const { segments, snat } = context.topology;
  for (const { name, director, inside, outside, config } of snat) {
    const buildHost = (address: Address, isRouted: boolean) => {
      const gateway = isRouted && findGateway(address, director, context);
      const routes = toYamlMap(gateway ? [[address.family === 4 ? 'default' : '::/0', gateway.text]] : []);
      return { kind: 'host', [findInferredSegment(segments, address)?.name ?? 'unknown']: address.text, routes };
    };
    const guesses = [`the hosts of ${name} are next to the director, which is the gateway of the inside`];
    nodes.add(`${name}-in`, buildHost(inside, true), { guesses });
    nodes.add(`${name}-out`, { ...buildHost(outside, config.destination !== undefined), serve: ['80/tcp', '80/udp'] });
  }
}

export function addImportedSnat(root: ImportSection, context: ImportContext): void {
  const { topology, input } = context;
  if (topology.snat.length === 0) return;
  const section = root.addSection('snat');
  for (const rule of topology.snat) {
    const { source, destination, iif, oif, to, location, alphaCheck } = rule.config;
    const { name, config } = requireDefined(
      input.directors.find((d) => d.name === rule.director),
      `director ${rule.director}`,
    );
    const findSegment = (port: string | undefined) =>
      port && topology.segments.find(({ devices }) => devices.get(name) === getPortDevice(config.ports, port))?.name;
    const value = {
      from: formatInferredSubnet(getCoveringSubnet(source)),
      to: to.text,
      out: findSegment(oif),
      in: findSegment(iif),
      destination: destination && formatInferredSubnet(getCoveringSubnet(destination)),
      protocols: rule.protocols,
      inside: `${rule.name}-in`,
      outside: `${rule.name}-out`,
      health: alphaCheck && { misc: alphaCheck.command, interval: formatLabDuration(alphaCheck.intervalMs) },
      alpha: alphaCheck && true,
    };
    const isAddedByLab = !findInstance(to, context) && config.tree.length > 0;
    const guesses = isAddedByLab ? [`${name} always has ${to.text}, with a port pool (sapool)`] : [];
    section.add(rule.name, value, { location, guesses });
  }
}

export function buildSnatSteps(context: ImportContext): readonly ImportListItem[] {
  return context.topology.snat
    .filter((rule) => !isStandby(rule, context))
    .map((rule) => ({ key: 'contract', value: rule.name, origin: getOrigin(rule) }));
}
