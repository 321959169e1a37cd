import { requireDefined } from '../../core/model/lookup.ts';
import { type Address, subnetContains } from '../../core/net/cidr.ts';
import { getPortDevice } from '../keepalived/read-dpvs.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';
import type { ImportContext } from './context.ts';
import type { SharedVrrpInstance } from './directors.ts';
import { type ImportListItem, type ImportSection, toYamlMap } from './document.ts';
import { findInferredSegment, formatInferredSubnet } from './segments.ts';
import { coversSnatRule, getCoveringSubnet, type InferredSnatRule, type SnatSide } from './snat.ts';
import { hasFixedMaster, rankMembers } from './steps.ts';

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

/** Returns the instance whose master receives a rule's traffic. */
function findRuleInstance({ config, inside, director }: InferredSnatRule, context: ImportContext) {
  return findInstance(config.to, context) ?? findInstance(findGateway(inside, director, context), context);
}

function hasFixedAddress(rule: InferredSnatRule, context: ImportContext): boolean {
  return findInstance(rule.config.to, context) === undefined;
}

/** Returns whether a director translates to an address that VRRP does not manage. */
export function hasFixedSnatAddress(director: string, context: ImportContext): boolean {
  return context.topology.snat.some((rule) => rule.director === director && hasFixedAddress(rule, context));
}

/**
 * Returns whether a rule must work while a director is master. That includes the rule of a peer, unless the director
 * translates the same packets to its own address.
 */
function isRequiredOn(director: string | undefined, rule: InferredSnatRule, context: ImportContext): boolean {
  const replaces = (own: InferredSnatRule) => own.director === director && coversSnatRule(own, rule);
  return rule.director === director || !hasFixedAddress(rule, context) || !context.topology.snat.some(replaces);
}

/** Lists the rules to test once `director` has the instances whose preferred master is `master`. */
export function listSnatRulesAfterTakeover(
  master: string,
  director: string,
  context: ImportContext,
): readonly string[] {
  return context.topology.snat
    .filter((rule) => {
      const shared = findRuleInstance(rule, context);
      return shared && rankMembers(shared)[0]?.director === master && isRequiredOn(director, rule, context);
    })
    .map(({ name }) => name);
}

/** Tests the rules before any failover. A rule with a fixed address needs a known master. */
export function buildSnatSteps(context: ImportContext): readonly ImportListItem[] {
  return context.topology.snat
    .filter((rule) => {
      const shared = findRuleInstance(rule, context);
      if (!shared || !hasFixedAddress(rule, context)) return true;
      const isMasterKnown = shared.members.length === 1 || hasFixedMaster(shared);
      return isMasterKnown && isRequiredOn(rankMembers(shared)[0]?.director, rule, context);
    })
    .map((rule) => ({ key: 'contract', value: rule.name, origin: getOrigin(rule) }));
}

/** A host that several rules share is named after the first. */
function getHostName(rule: InferredSnatRule, side: SnatSide, { topology }: ImportContext): string {
  const { name } = topology.snat.find((other) => other[side] === rule[side]) ?? rule;
  return `${name}-${side === 'inside' ? 'in' : 'out'}`;
}

/** Adds an inside and an outside host for each SNAT rule. */
export function addSnatHosts(nodes: ImportSection, context: ImportContext): void {
  const { segments, snat } = context.topology;
  for (const rule of snat) {
    const { name, director, inside, outside, config } = rule;
    const buildHost = (address: Address, isRouted: boolean) => {
      const gateway = isRouted && findGateway(address, director, context);
      const routes = toYamlMap(gateway ? [[address.family === 4 ? 'default' : '::/0', gateway.text]] : []);
      return { kind: 'host', [findInferredSegment(segments, address)?.name ?? 'unknown']: address.text, routes };
    };
    const guesses = [`the hosts of ${name} are next to the director, which is the gateway of the inside`];
    if (getHostName(rule, 'inside', context) === `${name}-in`)
      nodes.add(`${name}-in`, buildHost(inside, true), { guesses });
    if (getHostName(rule, 'outside', context) === `${name}-out`)
      nodes.add(`${name}-out`, {
        ...buildHost(outside, config.destination !== undefined),
        serve: ['80/tcp', '80/udp'],
      });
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
      inside: getHostName(rule, 'inside', context),
      outside: getHostName(rule, 'outside', context),
      health: alphaCheck && { misc: alphaCheck.command, interval: formatLabDuration(alphaCheck.intervalMs) },
      alpha: alphaCheck && true,
    };
    const isAddedByLab = hasFixedAddress(rule, context) && config.tree.length > 0;
    const guesses = isAddedByLab ? [`${name} always has ${to.text}, with a port pool (sapool)`] : [];
    section.add(rule.name, value, { location, guesses });
  }
}
