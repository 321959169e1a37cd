import { hasOwnServer } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getForwardingMode, getRealServerPorts } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import type { ServerDefinition, ServerPort } from '../apps/app.ts';
import { getPortKind } from '../apps/app.ts';
import { getAppServer, getServiceApp, serverDefinitions, serversByProtocol } from '../apps/index.ts';
import { mergeNodeConfigs, type NodeConfig } from '../base/node-config.ts';
import { type Image, insertBelowCustomFiles } from '../images/images.ts';

/** Returns the address at which packets for a service reach a real server. */
function getDestinationAddress(service: VirtualService, realServer: RealServer): string {
  return modes[getForwardingMode(service, realServer)].forwardingPath.target === 'vip'
    ? service.vip
    : realServer.address;
}

/** A port and the server that listens on it. */
interface Listener {
  readonly server: ServerDefinition;
  readonly port: ServerPort;
}

/** Returns a node's listeners. `balanced` are those behind a service, and `all` adds the node's `serve` list. */
function getListeners(lab: Lab, node: LabNode): Readonly<Record<'balanced' | 'all', readonly Listener[]>> {
  const balanced = (node.container === undefined ? lab.services : []).flatMap((s) => {
    const app = getServiceApp(s);
    return s.realServers
      .filter((r) => r.node === node.name)
      .flatMap((r) =>
        getRealServerPorts(s, r)
          .filter((port) => !hasOwnServer(node, s.protocol, port))
          .map((port): ServerPort => ({ port, portKind: app.portKind, addresses: [getDestinationAddress(s, r)] })),
      )
      .map((port) => ({ server: getAppServer(app), port }));
  });
  const listed = node.serve.map(({ port, protocol, expectsProxyHeader }) => ({
    server: serversByProtocol[protocol],
    port: { port, portKind: getPortKind(protocol, expectsProxyHeader), addresses: [] } satisfies ServerPort,
  }));
  return { balanced, all: [...balanced, ...listed] };
}

/** Adds the image layers that a node's servers require. */
export function withServerImages(baseImage: Image, lab: Lab, node: LabNode): Image {
  const needed = new Set(getListeners(lab, node).all.map(({ server }) => server));
  const images = serverDefinitions.flatMap((server) => (needed.has(server) && server.image ? [server.image] : []));
  return images.reduce(insertBelowCustomFiles, baseImage);
}

/** Configures the servers for a node's services and its `serve` list. */
export function buildServersConfig(lab: Lab, node: LabNode): NodeConfig {
  const { balanced, all } = getListeners(lab, node);
  const backsService = (server: ServerDefinition) => balanced.some((p) => p.server === server);
  const buildConfig = (server: ServerDefinition) => {
    const ports = mergePorts(all.filter((p) => p.server === server).map((p) => p.port));
    return ports.length > 0 ? [server.buildConfig(node, ports)] : [];
  };
  const serviceConfig = mergeNodeConfigs(serverDefinitions.filter(backsService).flatMap(buildConfig));
  return mergeNodeConfigs([
    serviceConfig,
    startAfter(
      mergeNodeConfigs(serverDefinitions.filter((s) => !backsService(s)).flatMap(buildConfig)),
      Object.keys(serviceConfig.programs),
    ),
  ]);
}

/**
 * Delays programs until the service's servers are ready, so that a health check on a separate port cannot pass before
 * the real server can respond.
 */
function startAfter(config: NodeConfig, after: readonly string[]): NodeConfig {
  const programs = Object.entries(config.programs).map(([name, program]) => [name, { ...program, after }] as const);
  return { ...config, programs: Object.fromEntries(programs) };
}

/** Merges duplicate ports, combining their addresses. */
function mergePorts(ports: readonly ServerPort[]): readonly ServerPort[] {
  const isSamePort = (a: ServerPort, b: ServerPort) => a.portKind === b.portKind && a.port === b.port;
  const unique = ports.filter((p, i) => ports.findIndex((o) => isSamePort(o, p)) === i);
  return unique.map((p) => {
    const matching = ports.filter((o) => isSamePort(o, p));
    const isWildcard = matching.some((o) => o.addresses.length === 0);
    return { ...p, addresses: isWildcard ? [] : [...new Set(matching.flatMap((o) => o.addresses))] };
  });
}
