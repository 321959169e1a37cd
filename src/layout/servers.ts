import type { ServerDefinition, ServerPort } from '../apps/app.ts';
import { appOf, serverBehind, serverOf, servers } from '../apps/index.ts';
import { type Image, withBelow } from '../engine/images.ts';
import type { Lab } from '../model/lab.ts';
import { modeOf, servedPorts } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { RealServer, Service } from '../model/service.ts';
import { modes } from '../modes/index.ts';
import { join, type NodeConfig } from '../nodes/part.ts';

/** Returns the address at which packets for a service reach a real server. */
function askedAt(service: Service, real: RealServer): string {
  return modes[modeOf(service, real)].wire.target === 'vip' ? service.vip : real.address;
}

/** A port and the server that listens on it. */
interface Listener {
  readonly server: ServerDefinition;
  readonly port: ServerPort;
}

/** Returns a node's listeners. `balanced` are those behind a service, and `all` adds the node's `serve` list. */
function portsOf(lab: Lab, node: LabNode): Readonly<Record<'balanced' | 'all', readonly Listener[]>> {
  const balanced = (node.container === undefined ? lab.services : []).flatMap((s) => {
    const app = appOf(s);
    return s.reals
      .filter((r) => r.node === node.name)
      .flatMap((r) => servedPorts(s, r).map((port): ServerPort => ({ port, word: app.word, at: [askedAt(s, r)] })))
      .map((port) => ({ server: serverBehind(app), port }));
  });
  const listed = node.serve.map(({ port, protocol }) => ({
    server: serverOf[protocol],
    port: { port, word: protocol, at: [] } satisfies ServerPort,
  }));
  return { balanced, all: [...balanced, ...listed] };
}

/** Adds the image layers that a node's servers require. */
export function withServers(on: Image, lab: Lab, node: LabNode): Image {
  const needed = new Set(portsOf(lab, node).all.map(({ server }) => server));
  const images = servers.flatMap((server) => (needed.has(server) && server.image ? [server.image] : []));
  return images.reduce(withBelow, on);
}

/** Configures the servers for a node's services and its `serve` list. */
export function serversOf(lab: Lab, node: LabNode): NodeConfig {
  const { balanced, all } = portsOf(lab, node);
  const isOfService = (server: ServerDefinition) => balanced.some((p) => p.server === server);
  const part = (server: ServerDefinition) => {
    const own = merged(all.filter((p) => p.server === server).map((p) => p.port));
    return own.length > 0 ? [server.part(node, own)] : [];
  };
  const first = join(servers.filter(isOfService).flatMap(part));
  return join([first, later(join(servers.filter((s) => !isOfService(s)).flatMap(part)), Object.keys(first.programs))]);
}

/**
 * Delays programs until the service's servers are ready, so that a health check on a separate port cannot pass before
 * the real server can respond.
 */
function later(part: NodeConfig, after: readonly string[]): NodeConfig {
  const programs = Object.entries(part.programs).map(([name, program]) => [name, { ...program, after }] as const);
  return { ...part, programs: Object.fromEntries(programs) };
}

/** Merges duplicate ports, combining their addresses. */
function merged(ports: readonly ServerPort[]): readonly ServerPort[] {
  const same = (a: ServerPort, b: ServerPort) => a.word === b.word && a.port === b.port;
  const first = ports.filter((p, i) => ports.findIndex((o) => same(o, p)) === i);
  return first.map((p) => {
    const all = ports.filter((o) => same(o, p));
    const any = all.some((o) => o.at.length === 0);
    return { ...p, at: any ? [] : [...new Set(all.flatMap((o) => o.at))] };
  });
}
