// Names the steps and the parts of a lab in its user's terms. Every output uses these names.

import { basename } from 'node:path';
import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { describeFaultTarget, targetsEntireNode } from '../../cluster/faults/fault.ts';
import { getShortFaultMs } from '../../cluster/faults/short-faults.ts';
import { getPortProgram } from '../../cluster/stand-ins.ts';
import { isImportedOnTheFly } from '../../config/discovery.ts';
import { isInventedNode, isInventedService } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  getAnyService,
  getNode,
  getNodeAddresses,
  listServices,
  listUnpooledNodes,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { isVirtualService } from '../../core/model/service.ts';
import type { Fault, FaultStep, Step } from '../../core/model/step.ts';
import { listStepFaults } from '../../core/model/step.ts';
import { formatEndpoint, toNetworkCidr } from '../../core/net/cidr.ts';
import { adviseImport } from '../../core/text/advice.ts';
import { formatFirstItems, formatList } from '../../core/text/format.ts';
import { maskCredentials } from '../../core/text/secrets.ts';
import { RESPONDER } from '../../nodes/apps/responder.ts';
import { getStepHandler } from './plan.ts';

/** The names that lvslab gives to the services which it finds. */
const GENERATED_SERVICE = /^(tcp|udp|sctp|port|vip|anycast|mark)\d/;

export function hasGeneratedName({ name }: Service): boolean {
  return GENERATED_SERVICE.test(name);
}

export function isImported({ origin }: Lab): boolean {
  return origin !== undefined && isImportedOnTheFly(origin.file);
}

/** Returns whether an import has named the segments, and the user knows only the interfaces of this node. */
function hasInventedSegments(lab: Lab, node: string): boolean {
  const isReadMachine = lab.nodes.some(({ name, isBlank }) => name === node && isBlank);
  return isImported(lab) || (isReadMachine && lab.nodes.some(({ name }) => isInventedNode(lab, name)));
}

/** Lists the servers that lvslab has made up for the addresses in the user's files. */
export function listStandInServers(lab: Lab): readonly LabNode[] {
  if (!isImported(lab)) return [];
  return listUnpooledNodes(lab).filter(({ kind, isMirrored }) => kind === 'realserver' && !isMirrored);
}

export function formatServiceAddress({ vip, port, protocol, request }: Service): string {
  const endpoint = `${formatEndpoint(vip, port)}${protocol === 'tcp' ? '' : `/${protocol}`}`;
  const target = `${request?.host ?? ''}${maskCredentials(request?.path ?? '')}`;
  return target.length > 1 ? `${endpoint} (${target})` : endpoint;
}

/** Replaces whole words, except in quoted text. */
export function replaceNames(text: string, names: ReadonlyMap<string, string>): string {
  return text.replaceAll(/`[^`]*`|"[^"]*"|[\w/-]+(\.\w+)*/g, (word) => names.get(word) ?? word);
}

/** Makes the paths below the working directory relative. */
function shortenPaths(text: string): string {
  const folder = `${process.cwd()}/`;
  return text.replaceAll(/(?<![\w./-])\/[^\s"`]+/g, (path) =>
    path.startsWith(folder) ? path.slice(folder.length) : path,
  );
}

/** Maps the names that lvslab has invented for servers, programs and services to what the user knows them by. */
export function mapInventedNames(lab: Lab): ReadonlyMap<string, string> {
  const addresses = new Map(listStandInServers(lab).map((node) => [node.name, getNodeAddresses(node)[0] ?? node.name]));
  for (const standIn of lab.scriptObservation?.standIns ?? []) {
    if (standIn.kind !== 'host') continue;
    const node = findNodeByAddress(lab, standIn.address);
    if (node) addresses.set(node.name, standIn.address);
  }
  for (const standIn of lab.scriptObservation?.standIns ?? [])
    if (standIn.kind === 'port') addresses.set(getPortProgram(standIn.port), `the server on port ${standIn.port}`);
  for (const service of listServices(lab).filter(hasGeneratedName))
    addresses.getOrInsert(service.name, formatServiceAddress(service));
  return addresses;
}

/** Returns a function that puts a text into the user's terms: addresses for invented names, and relative paths. */
export function createTranslator(lab: Lab): (text: string) => string {
  const names = mapInventedNames(lab);
  const advise = isImported(lab) ? adviseImport : (text: string) => text;
  // A check of the whole cluster has the lab as its subject, and lvslab has invented the name of an imported one.
  const subject = `${lab.lab}: `;
  const omitSubject = (text: string) =>
    isImported(lab) && text.startsWith(subject) ? text.slice(subject.length) : text;
  return (text) => advise(replaceNames(shortenPaths(nameCutLinks(lab, omitSubject(text))), names));
}

/** Replaces the invented name of a segment in the description of a cut link. */
function nameCutLinks(lab: Lab, text: string): string {
  return text.replaceAll(/\bthe link of ([\w-]+) on ([\w-]+) is cut\b/g, (original, node: string, segment: string) => {
    const isKnown = lab.nodes.some(({ name }) => name === node) && hasInventedSegments(lab, node);
    return isKnown ? `${node} loses ${describeCutLinks(lab, { node, segments: [segment] })}` : original;
  });
}

/** A clause that completes "When ...", such as `lb1` and `loses power`. */
export interface FaultClause {
  readonly subject: string;
  readonly predicate: string;
}

/** Returns the port on which the lab's nginx stands in for a director's own real server, such as its database. */
function findOwnServerPort(lab: Lab, node: string): number | undefined {
  const { kind, serve } = getNode(lab, node);
  if (kind !== 'director' || !isImported(lab)) return undefined;
  const services = listServices(lab).filter(
    (service) => !isVirtualService(service) && !isInventedService(lab, service.name),
  );
  return services.find((service) => serve.some(({ port }) => port === service.port))?.port;
}

/** Returns the port of a program that stands in for what a script connects to. */
function findStandInPort({ scriptObservation }: Lab, program: string): number | undefined {
  const ports = (scriptObservation?.standIns ?? []).flatMap((one) => (one.kind === 'port' ? one.port : []));
  return ports.find((port) => getPortProgram(port) === program);
}

/**
 * Returns whether a fault hits the stand-in for a tracked program, while other servers of the lab answer all requests. The real
 * program most likely answers them itself, so the requests say nothing about its clients.
 */
export function isUnrelatedToTraffic(lab: Lab, { node, program }: Fault): boolean {
  if (program === undefined || getNode(lab, node).kind !== 'director') return false;
  const hasStandIn = (name: string) => lab.inventedParts?.some((part) => part.kind === 'program' && part.name === name);
  const port = findStandInPort(lab, program);
  const isIdle = getNode(lab, node).programs?.some(({ name, isStandIn }) => name === program && isStandIn);
  if (!hasStandIn(program) || (port === undefined && !isIdle)) return false;
  const services = listServices(lab);
  const areInvented = services.every(({ name }) => isInventedService(lab, name) || hasStandIn(name));
  return areInvented && !services.some((service) => service.port === port);
}

/** Names the stand-ins on a director that a fault targets. The name of their program means nothing to the user. */
function describeLocalServers(lab: Lab, { node, program }: Fault): string | undefined {
  const { kind, standIns = [] } = getNode(lab, node);
  if (kind !== 'director' || program === undefined) return undefined;
  const standInPort = findStandInPort(lab, program);
  if (standInPort !== undefined) return `the server on port ${standInPort} of ${node}`;
  const [port, other] = new Set(standIns.filter((one) => one.program === program).map((one) => one.port ?? 0));
  if (port === undefined) return undefined;
  return port > 0 && other === undefined ? `the server on port ${port} of ${node}` : `the local server of ${node}`;
}

/** Names links as the user knows them. An import invents the names of segments, and of interfaces that no file has. */
function describeCutLinks(lab: Lab, { node, segments }: Pick<Fault, 'node' | 'segments'>): string {
  if (!hasInventedSegments(lab, node)) return `its link on ${formatList(segments)}`;
  const { interfaces, isMirrored, isBlank } = getNode(lab, node);
  const cut = interfaces.filter(({ segment }) => segments.includes(segment));
  const lines = lab.sourceMap?.files.flatMap((file) => file.lines) ?? [];
  const words = new Set(lines.flatMap((line) => line.replace(/[#!].*/, '').split(/[^\w.-]+/)));
  const names = cut.map(({ name }) => name);
  if (isMirrored || isBlank || names.every((name) => words.has(name))) return `its link ${formatList(names)}`;
  if (interfaces.length === 1) return 'its link';
  const networks = cut.map(({ name, addresses: [own] }) => (own ? toNetworkCidr(own.address, own.prefix) : name));
  return `its link to ${formatList(networks)}`;
}

function formatDuration(fault: Fault): string {
  return `${getShortFaultMs(fault) / 1000} s`;
}

/** Words the faults of the default scenario as an operator would. */
function findClause(lab: Lab, fault: Fault): FaultClause | undefined {
  const { kind, node, program } = fault;
  const { kind: nodeKind, programs = [] } = getNode(lab, node);
  const isUsersProgram = programs.some(({ name, isStandIn }) => name === program && !isStandIn);
  const isStandIn = nodeKind === 'realserver' && !isUsersProgram;
  const ownPort = program === 'nginx' && !isUsersProgram ? findOwnServerPort(lab, node) : undefined;
  const ownServer = ownPort === undefined ? undefined : `the server on port ${ownPort} of ${node}`;
  const realServer = nodeKind === 'director' && program === RESPONDER ? `the server on ${node}` : undefined;
  const target = ownServer ?? describeLocalServers(lab, fault) ?? realServer ?? describeFaultTarget(fault);
  const subject = isStandIn ? node : target;
  switch (kind) {
    case 'kill':
    case 'disable':
      return { subject, predicate: targetsEntireNode(fault) ? 'loses power' : 'is killed' };
    case 'stop':
      return { subject, predicate: subject === node && program !== undefined ? 'closes its port' : 'stops' };
    case 'hang':
      return { subject, predicate: 'hangs' };
    case 'isolate':
      return { subject: node, predicate: 'loses its servers' };
    case 'cut':
      return { subject: node, predicate: `loses ${describeCutLinks(lab, fault)}` };
    case 'stall':
      return { subject: node, predicate: `stalls for ${formatDuration(fault)}` };
    case 'bounce':
      return { subject: node, predicate: `loses ${describeCutLinks(lab, fault)} for ${formatDuration(fault)}` };
    case 'partition':
      return { subject: `${node} and ${fault.other}`, predicate: 'are separated' };
    case 'write': {
      // The file that makes a tracker's stand-in fail means nothing to the user.
      const tracker = lab.replacedTrackers?.find((one) => one.fault.replace('NODE', node) === fault.text);
      const script = tracker?.replacedScript;
      return script === undefined ? undefined : { subject: `${basename(script)} on ${node}`, predicate: 'fails' };
    }
    default:
      return undefined;
  }
}

/** The subject is empty unless the step has a single fault with such a clause. */
export function describeFaults(lab: Lab, step: FaultStep): FaultClause {
  const faults = listStepFaults(step);
  const [{ node }] = step.faults;
  // Several stand-ins on a director take the place of one application.
  if (step.simultaneousFaults && step.hazard?.startsWith('killed '))
    return { subject: `the local server of ${node}`, predicate: 'is killed' };
  if (step.simultaneousFaults) return { subject: '', predicate: `${faults.length} servers fail at once` };
  if (step.upgrade !== undefined) return { subject: describeFaultTarget(step.faults[0]), predicate: 'is upgraded' };
  const single = faults.length === 1 ? findClause(lab, step.faults[0]) : undefined;
  const describe = (fault: Fault) => {
    const clause = findClause(lab, fault);
    return clause ? `${clause.subject} ${clause.predicate}` : faultDefinitions[fault.kind].describe(fault)[0];
  };
  return single ?? { subject: '', predicate: faults.map(describe).join(', then ') };
}

/** Maps each fault of the scenario that has a clause, such as `kill:lb1`, to it. */
export function mapFaultNames(lab: Lab): ReadonlyMap<string, string> {
  const translate = createTranslator(lab);
  const names = new Map<string, string>();
  for (const fault of lab.scenario.flatMap(listStepFaults)) {
    const clause = findClause(lab, fault);
    if (clause) names.set(fault.text, translate(`${clause.subject} ${clause.predicate}`));
  }
  return names;
}

const MAX_NAMED_NODES = 3;

export function describeReboot(nodes: readonly string[]): string {
  return `${formatFirstItems(nodes, MAX_NAMED_NODES)} ${nodes.length > 1 ? 'reboot' : 'reboots'}`;
}

/** A port implies these apps, so the user may not expect them. */
const TRAFFIC_NAMES: Readonly<Partial<Record<Service['app'], string>>> = { ftp: 'FTP', http3: 'HTTP/3' };

/** Says what a service does if it works, as in `forwards traffic`. */
export function describeActivity(service: Service): string {
  return isVirtualService(service) ? `forwards ${TRAFFIC_NAMES[service.app] ?? 'traffic'}` : 'responds';
}

/**
 * Returns a function that names a step as the result does, such as `lb1 loses power` or `10.0.0.100:80 forwards traffic`.
 * The name of a fault completes "When ...".
 */
export function createStepNamer(lab: Lab): (step: Step) => string {
  const translate = createTranslator(lab);
  return (step) => {
    if (step.kind === 'contract') {
      const service = getAnyService(lab, step.service);
      return `${formatServiceAddress(service)} ${describeActivity(service)}`;
    }
    if (step.kind === 'reboot') return describeReboot(step.nodes);
    if (step.kind !== 'fault') return translate(getStepHandler(step).title(lab, step));
    const { subject, predicate } = describeFaults(lab, step);
    return translate(`${subject} ${predicate}`.trim());
  };
}
