import { type Address, subnetContains } from '../../core/net/cidr.ts';
import { getPortDevice } from '../keepalived/read-dpvs.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';
import type { ImportContext } from './context.ts';
import { type ImportListItem, type ImportSection, toYamlMap } from './document.ts';
import { findInferredSegment, formatInferredSubnet } from './segments.ts';
import { getCoveringSubnet, type InferredSnatRule } from './snat.ts';

function getOrigin({ name }: InferredSnatRule) {
  return { kind: 'lab', name: 'the lab', part: `an SNAT rule:${name}` } as const;
}

/** Adds an inside and an outside host for each SNAT rule. The inside host's gateway fails over if it can. */
export function addSnatHosts(nodes: ImportSection, { topology, instances, input }: ImportContext): void {
  const floating = instances.flatMap(({ instance }) => instance.vips.map(({ address }) => address));
  const own = (topology.directors.get(input.directors[0]?.name ?? '') ?? []).map(({ address }) => address);
  const buildHost = (address: Address, isRouted: boolean) => {
    const segment = findInferredSegment(topology.segments, address);
    const subnet = segment?.subnets.find((s) => subnetContains(s, address));
    const gateway = [...floating, ...own].find((candidate) => subnet && subnetContains(subnet, candidate));
    const routes = toYamlMap(gateway && isRouted ? [[address.family === 4 ? 'default' : '::/0', gateway.text]] : []);
    return { kind: 'host', [segment?.name ?? 'unknown']: address.text, routes };
  };
  for (const { name, inside, outside, config } of topology.snat) {
    const guesses = [`the hosts of ${name} are next to the director, which is the gateway of the inside`];
    nodes.add(`${name}-in`, buildHost(inside, true), { guesses });
    nodes.add(`${name}-out`, { ...buildHost(outside, config.destination !== undefined), serve: ['80/tcp', '80/udp'] });
  }
}

export function addImportedSnat(root: ImportSection, { topology, input, instances }: ImportContext): void {
  const [director] = input.directors;
  if (!director || topology.snat.length === 0) return;
  const findSegment = (port: string | undefined) =>
    port &&
    topology.segments.find(({ devices }) => devices.get(director.name) === getPortDevice(director.config.ports, port))
      ?.name;
  const section = root.addSection('snat');
  for (const rule of topology.snat) {
    const { source, destination, iif, oif, to, location, alphaCheck } = rule.config;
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
    const isFloating = instances.some(({ instance }) => instance.vips.some(({ address }) => address.text === to.text));
    const isAddedByLab = !isFloating && director.config.tree.length > 0;
    const guesses = isAddedByLab ? [`${director.name} always has ${to.text}, with a port pool (sapool)`] : [];
    section.add(rule.name, value, { location, guesses });
  }
}

export function buildSnatSteps({ topology }: ImportContext): readonly ImportListItem[] {
  return topology.snat.map((rule) => ({ key: 'contract', value: rule.name, origin: getOrigin(rule) }));
}
