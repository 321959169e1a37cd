// The default steps for services that programs without a reader control.

import { formatNodeLoss, listNodePrograms } from '../../cluster/faults/enumerate.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, isVipManaged, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import { type BlackBoxService, getRealServers, type Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';

/** Covers a health check or a Pacemaker monitor that runs once a minute, and the dead interval of OSPF. */
export const UNKNOWN_RECOVERY_MS = 90_000;

/** A program that listens on a server. */
interface ServerProgram {
  readonly node: LabNode;
  readonly name: string;
  readonly ports: readonly number[];
}

/** Lists the programs of a server that listen on the ports to which requests go, or else all that listen. */
function listServerPrograms(lab: Lab, node: LabNode, usedPorts: readonly (number | undefined)[]): ServerProgram[] {
  const listPorts = (name: string) => {
    const ready = node.programs?.find((program) => program.name === name)?.ready;
    return ready?.map((condition) => Number(condition.split(':')[1])) ?? node.serve.map(({ port }) => port);
  };
  const listening = listNodePrograms(lab, node)
    .map((name) => ({ node, name, ports: listPorts(name) }))
    .filter(({ ports }) => ports.length > 0);
  const used = listening.filter(({ ports }) => ports.some((port) => usedPorts.includes(port)));
  return used.length > 0 ? used : listening;
}

/** Stops each program of a server for which another server has a replacement: the same program, or one on the same port. */
function listServerFaults(lab: Lab, services: readonly Service[]): readonly string[] {
  const servers = [...services.flatMap(getRealServers), ...(lab.requiredServers ?? [])];
  const usedPorts = servers.map(({ port }) => port);
  const nodes = lab.nodes.filter(
    ({ name, kind }) => kind === 'realserver' && servers.some(({ node }) => node === name),
  );
  const programs = nodes.flatMap((node) => listServerPrograms(lab, node, usedPorts));
  // A program that was started from a shell could not be started again.
  const unsupervised = nodes.length > 1 ? nodes.filter((node) => !programs.some((one) => one.node === node)) : [];
  const canReplace = (a: ServerProgram, b: ServerProgram) =>
    a.node !== b.node && (a.name === b.name || a.ports.some((port) => b.ports.includes(port)));
  const redundant = programs.filter((program) => programs.some((other) => canReplace(other, program)));
  return [...redundant.map(({ node, name }) => `stop:${node.name}/${name}`), ...unsupervised.map(formatNodeLoss)];
}

function listBalancers(lab: Lab, services: readonly Service[]): readonly LabNode[] {
  const names = new Set(services.flatMap(({ unknownTimers }) => unknownTimers?.balancers ?? []));
  return names.size > 1 ? [...names].map((name) => getNode(lab, name)) : [];
}

/**
 * Lists the balancers between which a program without a reader moves a VIP. The active one comes first, so that its successor is
 * active at its own turn if the VIP does not return.
 */
export function listUnknownPeers(lab: Lab): readonly string[] {
  const unmanaged = listServices(lab).filter((service) => !isVipManaged(lab, service));
  return listBalancers(lab, unmanaged).map(({ name }) => name);
}

/** Lists the faults of each step. Those of one step are active together. */
export function listUnpredictedFaults(lab: Lab): readonly (readonly string[])[] {
  const services = listServices(lab).filter(({ unknownTimers }) => unknownTimers);
  const hasUnknownChecks = services.some(({ unknownTimers }) => unknownTimers?.checksServers);
  const hasBackends = services.some((service) => 'backends' in service);
  const serverFaults = hasUnknownChecks || hasBackends ? listServerFaults(lab, services) : [];
  const [active] = listBalancers(lab, services);
  // A backup's health checks show only while it has the traffic.
  const behindBackup = active ? serverFaults.map((fault) => [formatNodeLoss(active), fault]) : [];
  // The servers of a proxy that has a reader already have their own steps.
  const singles = hasUnknownChecks ? serverFaults : [];
  return [...singles.map((fault) => [fault]), ...behindBackup];
}

/** Returns a lab that expects only responses of its outlined services. Its nodes must have started. */
export function withOpaqueServices({ outlinedServices = [], ...lab }: Lab): Lab {
  const outlined = lab.services.filter(({ name }) => outlinedServices.includes(name));
  if (outlined.length === 0) return lab;
  const opaque = outlined.map((service): BlackBoxService => {
    const { name, vip, port, protocol, app, health } = service;
    const backends = getSchedulableServers(service).map(({ node }) => node);
    const unknownTimers = { recoveryMs: UNKNOWN_RECOVERY_MS, balancers: [], checksServers: health !== undefined };
    return {
      name,
      vip,
      port,
      protocol,
      app,
      hasCustomServers: true,
      reachesStandIns: true,
      backends,
      alternateServers: backends,
      unknownTimers,
    };
  });
  const entries = outlined.map(({ protocol, vip, port }) => `${protocol} ${formatEndpoint(vip, port)}`);
  return {
    ...lab,
    services: lab.services.filter((service) => !outlined.includes(service)),
    preparedServices: lab.preparedServices ?? lab.services,
    blackBoxServices: [...(lab.blackBoxServices ?? []), ...opaque],
    untestedServices: [...(lab.untestedServices ?? []), ...entries],
  };
}
