import { hasOwnServer } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getForwardingMode, getRealServerPorts } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { runsCustomCommand } from '../../core/model/step.ts';
import { modes } from '../../core/modes/index.ts';
import { getPortKind, type ServerDefinition, type ServerPort } from '../apps/app.ts';
import { getAppServer, getServiceApp, serverDefinitions, serversByProtocol } from '../apps/index.ts';
import {
  FORWARDING_SYSCTLS,
  mergeNodeConfigs,
  type NodeConfig,
  type NodeProgram,
  withEnvironment,
} from '../base/node-config.ts';
import { buildHiddenVipConfig, buildRealServerConfig } from '../base/realserver.ts';
import { getDriver } from '../drivers/index.ts';
import { buildRoutingConfig } from '../frr/frr-conf.ts';
import { addPackages, type Image, insertBelowCustomFiles } from '../images/images.ts';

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

/** Configures a node's `programs`. Each command is stored as a script, because it may have several lines. */
function buildUserProgramsConfig(node: LabNode): Partial<NodeConfig> {
  const { programs = [] } = node;
  const getPath = (name: string) => `/lab/programs/${name}.sh`;
  const entries = programs.map(({ name, ready, configPaths }): [string, NodeProgram] => [
    name,
    {
      command: withEnvironment(node, ['sh', '-e', getPath(name)]),
      ready,
      after: [],
      ...(configPaths && { configPaths }),
    },
  ]);
  return {
    files: Object.fromEntries(programs.map(({ name, command }) => [getPath(name), `${toForeground(command)}\n`])),
    programs: Object.fromEntries(entries),
    checks: programs.flatMap(({ name, check, configPaths: [file = ''] = [] }) =>
      check ? { program: name, file, command: check.split(' ') } : [],
    ),
  };
}

/** Makes a simple command replace its shell, so that signals reach the program itself. */
function toForeground(command: string): string {
  const unquoted = command.trim().replaceAll(/'[^']*'|"[^"]*"/g, '');
  return /[;&|(\n]|^(exec\s|\w+=)/.test(unquoted) ? command : `exec ${command}`;
}

/** Adds the layer with a node's `packages` to its image. */
export function withPackages(image: Image, { packages }: LabNode): Image {
  return packages ? insertBelowCustomFiles(image, (parent) => addPackages(parent, packages)) : image;
}

/**
 * A network namespace inherits forwarding from the host. A client that used many source addresses would then forward
 * late replies back onto the segment, causing ICMP errors and redirects.
 */
const NO_FORWARDING_SYSCTLS: Readonly<Record<string, string>> = { 'net.ipv4.ip_forward': '0' };

/** Builds a node's configuration apart from its links and addresses: its role, routing and servers. */
export function buildNodeConfig(lab: Lab, node: LabNode): NodeConfig {
  const source = node.driver ? getDriver(node).announces : 'addresses';
  const servers = buildServersConfig(lab, node);
  const userPrograms = buildUserProgramsConfig(node);
  const config = mergeNodeConfigs([
    buildRoleConfig(lab, node),
    buildRoutingConfig(lab, node, source),
    servers,
    userPrograms,
    buildRootCapabilities(lab, node),
  ]);
  return node.keepalived
    ? startKeepalivedAfter(config, Object.keys({ ...servers.programs, ...userPrograms.programs }))
    : config;
}

/** Returns whether a node is left for the user to configure in a shell. */
export function isBlank({ manual, setup, preparation, container }: LabNode): boolean {
  return manual && !setup && !preparation && container === undefined;
}

/** A user's configuration may track a program on the director. Its first check must not race with that program's start. */
function startKeepalivedAfter(config: NodeConfig, programs: readonly string[]): NodeConfig {
  const { keepalived, ...others } = config.programs;
  if (!keepalived || programs.length === 0) return config;
  // A program can only wait for those listed before it.
  const after = [...keepalived.after, ...programs];
  return { ...config, programs: { ...others, keepalived: { ...keepalived, after } } };
}

/**
 * Lets root write any file, as users expect in a shell. Nodes that run user scripts, programs or commands also get full control
 * of files, processes and ports.
 */
function buildRootCapabilities(lab: Lab, node: LabNode): Partial<NodeConfig> {
  const fullCapabilities = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'KILL', 'NET_BIND_SERVICE', 'SETGID', 'SETUID'];
  // HAProxy's `chroot` needs this one.
  if (node.packages?.includes('haproxy')) fullCapabilities.push('SYS_CHROOT');
  return {
    capabilities:
      node.manual || node.setup || node.programs || node.preparation || runsCustomCommand(node, lab.scenario)
        ? fullCapabilities
        : ['DAC_OVERRIDE'],
  };
}

function buildRoleConfig(lab: Lab, node: LabNode): Partial<NodeConfig> {
  switch (node.kind) {
    case 'director':
      return mergeNodeConfigs([
        getDriver(node).configureDirector(lab, node),
        node.manual ? {} : buildHiddenVipConfig(lab, node),
      ]);
    case 'realserver': {
      const config = buildRealServerConfig(lab, node);
      // If the user's own script sets up the node, the kernel must still have the modules.
      return node.manual ? { modules: config.modules } : config;
    }
    case 'switch':
      return { sysctls: FORWARDING_SYSCTLS };
    case 'client':
      return node.container === undefined ? { sysctls: NO_FORWARDING_SYSCTLS } : {};
    case 'host':
      return {};
  }
}
