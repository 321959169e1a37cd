import { formatEndpoint } from '../net/cidr.ts';
import { uniqueBy } from '../util/lists.ts';
import type { App, Protocol, ServedProtocol } from './keywords.ts';
import type { Lab } from './lab.ts';
import {
  findRoute,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getDirectors,
  listServices,
  listVrrpAddresses,
} from './lookup.ts';
import type { LabNode } from './node.ts';
import type { BlackBoxService, Service } from './service.ts';

/** A port that a program listens on. `app` is set if its application protocol is known. */
export type ListeningPort = Pick<Service, 'port' | 'protocol'> & Partial<Pick<Service, 'app'>>;

type LabView = Pick<Lab, 'nodes' | 'services' | 'blackBoxServices' | 'vrrp' | 'scenario' | 'untestedServices'>;

/**
 * Returns the VIPs whose services are the ports of the directors' programs: those that steps name and no declared
 * service has, and in a lab without declared services also the VRRP addresses that a client can reach.
 */
export function listUndeclaredVips(lab: LabView): readonly string[] {
  const derived = (lab.blackBoxServices ?? []).filter((s) => s.isDerived);
  const declared = listServices(lab).filter((s) => !derived.includes(s));
  const clients = lab.nodes.filter(({ kind }) => kind === 'client');
  const isReachable = (address: string) => clients.some((n) => findSubnetLink(n, address) ?? findRoute(n, address));
  const vips = [
    ...(declared.length > 0 ? [] : listVrrpAddresses(lab).filter(isReachable)),
    ...derived.map((s) => s.vip),
    ...lab.scenario.flatMap((step) => ('vip' in step && step.vip) || []),
  ];
  return [...new Set(vips)].filter((vip) => !declared.some((s) => s.vip === vip));
}

/** Returns the directors that can have a VIP, the preferred one first. */
export function listVipDirectors(lab: Pick<Lab, 'nodes' | 'vrrp'>, vip: string): readonly LabNode[] {
  const names = findVrrpInstanceByAddress(lab, vip)?.members.map((m) => m.node);
  return names ? names.flatMap((name) => lab.nodes.filter((n) => n.name === name)) : getDirectors(lab);
}

const SERVED_PORTS: Readonly<Record<ServedProtocol, Pick<Service, 'protocol' | 'app'>>> = {
  tcp: { protocol: 'tcp', app: 'http' },
  tls: { protocol: 'tcp', app: 'https' },
  udp: { protocol: 'udp', app: 'http' },
  dns: { protocol: 'udp', app: 'dns' },
  sctp: { protocol: 'sctp', app: 'http' },
  http3: { protocol: 'udp', app: 'http3' },
  ftp: { protocol: 'tcp', app: 'ftp' },
};

/** Returns the ports that a node's `programs` are declared to listen on. */
function listProgramPorts({ programs = [] }: LabNode): readonly ListeningPort[] {
  return programs
    .flatMap(({ ready }) => ready)
    .flatMap((condition) => {
      const [, protocol, port] = /^(tcp|udp):(\d+)$/.exec(condition) ?? [];
      return protocol ? { protocol: protocol as Protocol, port: Number(port) } : [];
    });
}

/** Returns the ports in the `serve` and `programs` of the first director of a VIP that has any. */
export function listDeclaredPorts(lab: Pick<Lab, 'nodes' | 'vrrp'>, vip: string): readonly ListeningPort[] {
  const lists = listVipDirectors(lab, vip).map((node) => [
    ...node.serve.map(({ port, protocol }) => ({ port, ...SERVED_PORTS[protocol] })),
    ...listProgramPorts(node),
  ]);
  return lists.find((ports) => ports.length > 0) ?? [];
}

/** Returns the lab with one derived service for each port that `listPorts` gives for an undeclared VIP. */
export function withDerivedServices<L extends LabView>(
  lab: L,
  listPorts = (vip: string) => listDeclaredPorts(lab, vip),
): L {
  const derived = listUndeclaredVips(lab).flatMap((vip) =>
    listPorts(vip)
      .filter(({ port, protocol }) => !lab.untestedServices?.includes(`${protocol} ${formatEndpoint(vip, port)}`))
      .map(({ port, protocol, app }): BlackBoxService => {
        const name = `${formatEndpoint(vip, port)}${protocol === 'tcp' ? '' : `/${protocol}`}`;
        return { name, vip, port, protocol, ...describeCustomApp(protocol, app), isDerived: true };
      }),
  );
  const declared = (lab.blackBoxServices ?? []).filter((s) => !s.isDerived);
  const blackBoxServices = [...declared, ...uniqueBy(derived, ({ name }) => name)];
  return blackBoxServices.length > 0 || lab.blackBoxServices ? { ...lab, blackBoxServices } : lab;
}

/** Returns the properties of a service whose server is the user's, and whose app may have to be detected. */
export function describeCustomApp(
  protocol: Protocol,
  app: App | undefined,
): Pick<BlackBoxService, 'app' | 'hasCustomServers' | 'needsDetection'> {
  if (app || protocol === 'sctp') return { app: app ?? 'http', hasCustomServers: true };
  return { app: protocol === 'udp' ? 'raw' : 'http', hasCustomServers: true, needsDetection: true };
}

/** Returns whether one of a node's `programs` listens on a port, so that lvslab runs no server there. */
export function hasOwnServer(node: LabNode, protocol: Protocol, port: number): boolean {
  const ports = listProgramPorts(node);
  // On a node that the user sets up, programs that name no port may listen on any.
  const mayHaveAny =
    node.manual && !node.isBlank && ports.length === 0 && (node.programs ?? []).some(({ isStandIn }) => !isStandIn);
  return mayHaveAny || ports.some((own) => own.protocol === protocol && own.port === port);
}
