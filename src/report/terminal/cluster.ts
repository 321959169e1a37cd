// Describes a lab in its user's terms.

import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { listNodePrograms } from '../../cluster/faults/enumerate.ts';
import { targetsEntireNode } from '../../cluster/faults/fault.ts';
import { getImportFolder } from '../../config/discovery.ts';
import type { Mode } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getDirectors,
  getNode,
  getNodeAddresses,
  getRealServerName,
  listServices,
  listUnpooledNodes,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { BlackBoxService, Service } from '../../core/model/service.ts';
import { isVirtualService } from '../../core/model/service.ts';
import type { Fault, FaultStep } from '../../core/model/step.ts';
import { listStepFaults } from '../../core/model/step.ts';
import { modes } from '../../core/modes/index.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatFirstItems, formatList } from '../../core/text/format.ts';
import { maskCredentials } from '../../core/text/secrets.ts';
import { groupBy } from '../../core/util/lists.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { getProgramTitle, PROGRAMS } from '../../programs/index.ts';
import type { Report } from '../../verify/results/history.ts';

const MODE_TITLES: Readonly<Record<Mode, string>> = {
  dr: 'direct routing',
  nat: 'NAT',
  tun: 'tunnelling',
  fnat: 'Full-NAT',
};
const MAX_NAMED_SERVERS = 3;
/** The names that lvslab gives to the services which it finds. */
const GENERATED_SERVICE = /^(tcp|udp|sctp|port|vip|anycast|mark)\d/;

function isImported({ origin }: Lab): boolean {
  return origin?.file.startsWith(getImportFolder()) === true;
}

export function formatServiceAddress({ vip, port, protocol, request }: Service): string {
  const endpoint = `${formatEndpoint(vip, port)}${protocol === 'tcp' ? '' : `/${protocol}`}`;
  const target = `${request?.host ?? ''}${maskCredentials(request?.path ?? '')}`;
  return target.length > 1 ? `${endpoint} (${target})` : endpoint;
}

/** Returns a function that replaces the names which lvslab has invented by addresses. Quoted text stays as it is. */
export function createTranslator(lab: Lab): (text: string) => string {
  const services = listServices(lab).filter(({ name }) => GENERATED_SERVICE.test(name));
  const servers = listUnpooledNodes(lab).filter(
    ({ kind, isMirrored }) => isImported(lab) && kind === 'realserver' && !isMirrored,
  );
  const names = new Map([
    ...services.map((service) => [service.name, formatServiceAddress(service)] as const),
    ...servers.map((node) => [node.name, getNodeAddresses(node)[0] ?? node.name] as const),
  ]);
  return (text) => text.replaceAll(/`[^`]*`|"[^"]*"|[\w/-]+(\.\w+)*/g, (word) => names.get(word) ?? word);
}

/** Returns a text such as `keepalived 2.3.3`, without the parts of a version that only Debian uses. */
function describeProgram({ nodes }: Report, node: LabNode, program: string): string {
  const software = nodes.find(({ name }) => name === node.name)?.software ?? [];
  const version = software.find((line) => line.startsWith(program))?.match(/ (?:\d+:)?([^\s+~-]+)/)?.[1];
  return [getProgramTitle(program), version ?? []].flat().join(' ');
}

/** Names the driver and the programs, as in `Kernel LVS 7.2 and keepalived 2.3.3 on lb1 and lb2.` */
export function describeSoftware(lab: Lab, report: Report): string {
  const directors = getDirectors(lab);
  const describe = (node: LabNode) => {
    const { driver = '', kernelVersion = '' } = report.nodes.find(({ name }) => name === node.name) ?? {};
    const hasDataPlane = getDriver(node).dataPlane !== undefined;
    const running = listNodePrograms(lab, node).map((name) => (name === 'zebra' ? 'frr' : name));
    const hasOwnProxy = (name: string) => node.programs?.some((one) => one.name === name && !one.isStandIn);
    const programs = PROGRAMS.filter(
      ({ name, role }) => running.includes(name) && (role !== 'proxy' || hasOwnProxy(name)),
    )
      // DPVS comes with a keepalived of its own.
      .filter(({ role }) => !hasDataPlane || role === 'router')
      .map(({ name }) => describeProgram(report, node, name));
    const kernel = `Kernel LVS ${/^\d+\.\d+/.exec(kernelVersion)?.[0] ?? ''}`.trim();
    const balancers = lab.services.length + lab.snat.length > 0 ? [hasDataPlane ? driver : kernel] : [];
    return formatList([...balancers, ...programs]) || 'Your programs';
  };
  const parts = [...groupBy(directors, describe)].map(
    ([text, nodes]) =>
      `${text} on ${formatFirstItems(
        nodes.map(({ name }) => name),
        MAX_NAMED_SERVERS,
      )}.`,
  );
  const hasStandIns = isImported(lab) && lab.nodes.some(({ kind, isMirrored }) => kind === 'realserver' && !isMirrored);
  return [...parts, ...(hasStandIns ? ['The servers are stand-ins.'] : [])].join(' ') || `Lab ${lab.name}.`;
}

/** Returns a heading such as `10.0.0.100:80  direct routing to rs1 and rs2`. */
export function describeService(lab: Lab, service: Service): string {
  const name = GENERATED_SERVICE.test(service.name) ? '' : ` (${service.name})`;
  const address = `${formatServiceAddress(service)}${name}`;
  const { backends, servers = backends ?? [] } = service as BlackBoxService;
  if (!isVirtualService(service))
    return servers.length > 0 ? `${address}  to ${formatFirstItems(servers, MAX_NAMED_SERVERS)}` : address;
  const isEmulated = modes[service.mode].needsLips && getDirectors(lab).every((node) => !getDriver(node).dataPlane);
  const realServers = formatFirstItems(service.realServers.map(getRealServerName), MAX_NAMED_SERVERS);
  return `${address}  ${isEmulated ? 'emulated ' : ''}${MODE_TITLES[service.mode]} to ${realServers}`;
}

function describeFault(lab: Lab, fault: Fault): string {
  const { kind, node, program, segments } = fault;
  const { kind: nodeKind, programs, interfaces } = getNode(lab, node);
  const isStandIn =
    nodeKind === 'realserver' && !programs?.some(({ name, isStandIn }) => name === program && !isStandIn);
  if (kind === 'kill' && targetsEntireNode(fault)) return `${node} loses power`;
  if (kind === 'stop' && isStandIn && program) return `${node} closes its port`;
  if (kind === 'hang' && isStandIn) return `${node} hangs`;
  if (kind === 'disable') return `${program} on ${node} is killed`;
  if (kind === 'isolate') return `${node} loses its servers`;
  const links = interfaces.filter(({ segment }) => segments.includes(segment)).map(({ name }) => name);
  if (kind === 'cut' && isImported(lab)) return `${node} loses its link ${formatList(links)}`;
  return faultDefinitions[kind].describe(fault)[0];
}

/** Completes "When ...". */
export function describeFaults(lab: Lab, step: FaultStep): string {
  if (step.simultaneousFaults) return `${listStepFaults(step).length} servers fail at once`;
  return formatList(listStepFaults(step).map((fault) => describeFault(lab, fault)));
}
