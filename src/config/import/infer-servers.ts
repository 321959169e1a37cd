import type { Mode } from '../../core/model/keywords.ts';
import { type Address, isLoopback } from '../../core/net/cidr.ts';
import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import { includesAddress } from './directors.ts';
import type { MachineFacts } from './facts.ts';
import { type AddressAssignment, type InferredSegment, locateAddress } from './segments.ts';

/** A machine behind the directors: a real server or a sorry server. */
export interface InferredServer {
  readonly name: string;
  readonly assignments: readonly AddressAssignment[];
  readonly modes: ReadonlySet<Mode>;
}

type PartialServer = InferredServer & { readonly assignments: AddressAssignment[]; readonly modes: Set<Mode> };

/** Returns the node of each real and sorry server, by address. Addresses of one machine, or of a director, share a node. */
export function inferServers(
  services: readonly VirtualServerConfig[],
  backends: readonly Address[],
  machines: readonly MachineFacts[],
  segments: readonly InferredSegment[],
  directorAddresses: ReadonlyMap<string, readonly AddressAssignment[]>,
): ReadonlyMap<string, InferredServer> {
  const servers = new Map<string, PartialServer>();
  const nodes: PartialServer[] = [];
  const createServer = (address: Address, prefix: string): PartialServer => {
    const [director] = [...directorAddresses].find(([, assignments]) => includesAddress(assignments, address)) ?? [];
    const name = director ?? `${prefix}${nodes.filter((node) => node.name.startsWith(prefix)).length + 1}`;
    const server = { name, assignments: [], modes: new Set<Mode>() };
    if (director === undefined) nodes.push(server);
    return server;
  };
  const add = (address: Address, mode: Mode | undefined, prefix: string) => {
    const { addresses = [] } = machines.find((machine) => includesAddress(machine.addresses, address)) ?? {};
    const server =
      servers.get(address.text) ??
      nodes.find(({ assignments }) => assignments.some((a) => includesAddress(addresses, a.address))) ??
      createServer(address, prefix);
    if (!includesAddress(server.assignments, address)) server.assignments.push(...locateAddress(segments, address));
    if (mode) server.modes.add(mode);
    servers.set(address.text, server);
  };
  for (const { realServers } of services) for (const { address, mode } of realServers) add(address, mode, 'rs');
  for (const { sorry, mode } of services)
    if (sorry && !isLoopback(sorry.address) && !servers.has(sorry.address.text)) add(sorry.address, mode, 'sorry');
  for (const address of backends) add(address, undefined, 'rs');
  return servers;
}

/** Lists the addresses that a service forwards to: its real servers, and its sorry server unless that is the director. */
export function listServers({ realServers, sorry, mode }: VirtualServerConfig): { address: Address; mode: Mode }[] {
  return [...realServers, ...(sorry && !isLoopback(sorry.address) ? [{ address: sorry.address, mode }] : [])];
}
