import { hasOwnServer } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getForwardingMode, getRealServerPorts, selectServicesOfServer } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isBabel } from '../../core/model/routing-protocols.ts';
import { runsCustomCommand } from '../../core/model/step.ts';
import { modes } from '../../core/modes/index.ts';
import { listGroups } from '../../core/util/lists.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { getPortKind, type ServerDefinition, type ServerPort } from '../../nodes/apps/app.ts';
import { findPassivePorts } from '../../nodes/apps/ftp.ts';
import { httpApp, NGINX_CONF } from '../../nodes/apps/http.ts';
import {
  findPortProgram,
  getAppServer,
  getNodeServer,
  getServiceApp,
  serverDefinitions,
  serversByProtocol,
} from '../../nodes/apps/index.ts';
import { buildPooledResponder, buildSeparateResponders, responderServer } from '../../nodes/apps/responder.ts';
import { JOURNAL_PROGRAM } from '../../nodes/base/journal.ts';
import {
  FORWARDING_SYSCTLS,
  KERNEL_MODULES,
  mergeNodeConfigs,
  type NodeConfig,
  type NodeProgram,
  readFileText,
  withEnvironment,
} from '../../nodes/base/node-config.ts';
import { buildHiddenVipConfig, buildRealServerConfig } from '../../nodes/base/realserver.ts';
import { addPackages, type Image, insertBelowCustomFiles } from '../../nodes/images/images.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { findTableManager } from '../../programs/index.ts';
import { findDaemon } from '../daemons.ts';
import { buildRoutingConfig } from './routing.ts';
import { renderPlaceholderRoute } from './static-routes.ts';

/** A port and the server that listens on it. */
interface Listener extends ServerPort {
  readonly server: ServerDefinition;
}

/** Returns a node's listeners: those behind a service, which have addresses, and then the node's `serve` list. */
function getListeners(lab: Lab, node: LabNode): readonly Listener[] {
  const hasBuiltInServers = node.container === undefined && !node.isBlank;
  const services = hasBuiltInServers ? selectServicesOfServer(lab.preparedServices ?? lab.services, node) : [];
  const balanced = services.flatMap((service) => {
    const app = getServiceApp(service);
    const passivePorts = service.app === 'ftp' ? findPassivePorts(lab, service) : undefined;
    const realServers = service.realServers.filter((r) => r.node === node.name);
    return realServers.flatMap((r) => {
      const address = modes[getForwardingMode(service, r)].forwardingPath.target === 'vip' ? service.vip : r.address;
      const ports = getRealServerPorts(service, r).filter((port) => !hasOwnServer(node, service.protocol, port));
      const listener = { server: getAppServer(app), portKind: app.portKind, passivePorts };
      return ports.map((port) => ({ ...listener, port, addresses: [address] }));
    });
  });
  const listed = node.serve.map(({ port, protocol, expectsProxyHeader }) => {
    const portKind = getPortKind(protocol, expectsProxyHeader);
    return { server: getAppServer(serversByProtocol[protocol]), port, portKind, addresses: [] };
  });
  // An nginx.conf of the user's replaces the stand-ins too.
  const own = (NGINX_CONF in node.files ? (node.standIns ?? []) : []).flatMap(({ port, program }): Listener | [] =>
    port && !program ? { server: httpApp, port, portKind: 'tcp', addresses: [] } : [],
  );
  const listeners = [...balanced, ...listed, ...own].filter(
    ({ server, port }) => server !== httpApp || findPortProgram(node, port) === undefined,
  );
  // The responder does not speak QUIC, and a node has only one nginx. If that is the user's, it must serve the port itself.
  const hasOwnNginx = node.programs?.some(({ configPaths }) => configPaths?.includes(NGINX_CONF));
  return listeners.flatMap((one) => {
    if (one.portKind !== 'http3') return { ...one, server: getNodeServer(node, one.server) };
    return hasOwnNginx ? [] : one;
  });
}

/** Adds the image layers that a node's servers require. */
export function withServerImages(baseImage: Image, lab: Lab, node: LabNode): Image {
  const needed = new Set(getListeners(lab, node).map(({ server }) => server));
  const images = serverDefinitions.flatMap((server) => (needed.has(server) && server.image ? [server.image] : []));
  return images.reduce(insertBelowCustomFiles, baseImage);
}

/** Configures the servers for a node's services and its `serve` list. */
export function buildServersConfig(lab: Lab, node: LabNode): NodeConfig {
  const pooled = node.pooledServers?.map((server) => ({ server, ports: getListeners(lab, server) }));
  if (pooled) return mergeNodeConfigs([buildPooledResponder(node, pooled)]);
  const listeners = getListeners(lab, node);
  const backsService = (server: ServerDefinition) => listeners.some((l) => l.server === server && l.addresses[0]);
  const buildConfig = (server: ServerDefinition) => {
    const ports = mergePorts(listeners.filter((l) => l.server === server));
    const hasStandIns = server === responderServer && !(NGINX_CONF in node.files);
    return ports.length > 0 || hasStandIns ? server.buildConfig(node, ports) : {};
  };
  const balanced = mergeNodeConfigs(serverDefinitions.filter(backsService).map(buildConfig));
  const listed = mergeNodeConfigs(serverDefinitions.filter((s) => !backsService(s)).map(buildConfig));
  // A health check on a separate port must not pass before the real server can respond.
  const after = Object.keys(balanced.programs);
  const delayed = Object.entries(listed.programs).map(([name, program]) => [name, { ...program, after }] as const);
  return mergeNodeConfigs([balanced, { ...listed, programs: Object.fromEntries(delayed) }]);
}

/** Merges duplicate ports, combining their addresses. */
function mergePorts(ports: readonly ServerPort[]): readonly ServerPort[] {
  return listGroups(ports, ({ portKind, port }) => `${portKind} ${port}`).map((same) => {
    const isWildcard = same.some((o) => o.addresses.length === 0);
    return { ...same[0], addresses: isWildcard ? [] : [...new Set(same.flatMap((o) => o.addresses))] };
  });
}

/** Configures a node's `programs`. Each command is stored as a script, because it may have several lines. */
function buildUserProgramsConfig(node: LabNode): Partial<NodeConfig> {
  const { programs = [] } = node;
  const getPath = (name: string) => `/lab/programs/${name}.sh`;
  const entries = programs.map(({ name, ready, configPaths }): [string, NodeProgram] => {
    const command = withEnvironment(node, ['sh', '-e', getPath(name)]);
    return [name, { command, ready, after: [], ...(configPaths && { configPaths }) }];
  });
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

/**
 * A director that takes over a SNAT address hands out its ports again. The lab's earlier requests must not have left
 * them in TIME-WAIT on the outside host, whose reply to the SYN would cause a reset (RFC 9293, section 3.5.1).
 */
function buildSnatTargetConfig(lab: Lab, node: LabNode): Partial<NodeConfig> {
  const isTarget = lab.snat.some(({ outside, backups }) => backups?.[0] && outside === node.name);
  return isTarget ? { sysctls: { 'net.ipv4.tcp_max_tw_buckets': '0' } } : {};
}

/** Describes what a test misses because of `buildSnatTargetConfig`. */
export function describeSnatGaps(lab: Lab): readonly string[] {
  return lab.snat.some(({ backups }) => backups?.[0])
    ? ['resets when a new master reuses a SNAT port that is in TIME-WAIT: the outside host skips that state']
    : [];
}

/** Builds a node's configuration apart from its links and addresses: its role, routing and servers. */
export function buildNodeConfig(lab: Lab, node: LabNode): NodeConfig {
  if (node.isBlank) return mergeNodeConfigs([buildBlankConfig(node), buildBlankBalancerConfig(node)]);
  const servers = buildServersConfig(lab, node);
  const userPrograms = buildUserProgramsConfig(node);
  const responders = buildSeparateResponders(node, Object.keys(userPrograms.programs ?? {}));
  const { tableManager } = node;
  const manager =
    tableManager && findTableManager(tableManager.program)?.configure(tableManager.file, tableManager.furtherPaths);
  const programs = mergeNodeConfigs([servers, userPrograms, responders, manager ?? {}]);
  const role = buildRoleConfig(lab, node);
  const root = { capabilities: getRootCapabilities(lab, node) };
  const routing = buildRoutingConfig(lab, node);
  const config = mergeNodeConfigs([role, routing, buildSnatTargetConfig(lab, node), programs, root]);
  const names = Object.keys(programs.programs);
  // Babel announces a VIP within milliseconds, before a server that starts at the same time listens.
  const speaker = lab.ospf.find((domain) => isBabel(domain) && domain.members.includes(node.name))?.program;
  const isAwaited = Object.values(config.programs).some(({ after }) => speaker && after.includes(speaker));
  const ordered = speaker && !isAwaited ? startAfter(config, speaker, names) : config;
  // A user's configuration may track a program on the director. Its first check must not race with that program's start.
  return node.keepalived ? startAfter(ordered, 'keepalived', names) : ordered;
}

function buildBlankBalancerConfig(node: LabNode): Partial<NodeConfig> {
  if (node.kind !== 'director') return {};
  return getDriver(node).machine?.configure(node) ?? { modules: [KERNEL_MODULES.ipvs] };
}

/** Depends on nothing but the node, so that no edit of the lab's services makes `lab up` recreate it. */
function buildBlankConfig(node: LabNode): Partial<NodeConfig> {
  const { kind, restore } = node;
  return {
    sysctls: kind === 'switch' ? FORWARDING_SYSCTLS : {},
    files: {
      '/lab/setup.sh': `${renderPlaceholderRoute(node)}exec ${scriptCommand('machine')[0]}\n`,
      '/lab/setup.name': 'systemd',
      '/lab/restore.sh': readFileText(restore),
    },
    programs: {
      [JOURNAL_PROGRAM]: { command: ['journalctl', '--follow', '--no-tail', '--no-hostname'], ready: [], after: [] },
    },
    capabilities: ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'FSETID'],
  };
}

function startAfter(config: NodeConfig, name: string, programs: readonly string[]): NodeConfig {
  const { [name]: program, ...others } = config.programs;
  if (!program || programs.length === 0) return config;
  // A program can only wait for those listed before it.
  const after = [...program.after, ...programs];
  return { ...config, programs: { ...others, [name]: { ...program, after } } };
}

/**
 * Lets root write any file, as users expect in a shell. Nodes that run user scripts, programs or commands also get full
 * control of files, processes and ports.
 */
function getRootCapabilities(lab: Lab, node: LabNode): readonly string[] {
  const hasDirectorPrograms = node.kind === 'director' && (node.programs ?? node.standIns);
  const runsUserCode = node.manual || node.setup || node.programs || node.preparation || hasDirectorPrograms;
  if (!runsUserCode && !runsCustomCommand(node, lab.scenario)) return ['DAC_OVERRIDE'];
  const capabilities = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'KILL', 'NET_BIND_SERVICE', 'SETGID', 'SETUID'];
  // The `chroot` of HAProxy or of a name server needs this one.
  if (node.packages?.includes('haproxy') || node.programs?.some(({ name }) => findDaemon(name)))
    capabilities.push('SYS_CHROOT');
  // Without this one, `ss -p` in a tracked script cannot name a program that has dropped root (proc_pid_fd(5)).
  if (hasDirectorPrograms || lab.proxies?.some((proxy) => proxy.node === node.name)) capabilities.push('SYS_PTRACE');
  return capabilities;
}

function buildRoleConfig(lab: Lab, node: LabNode): Partial<NodeConfig> {
  switch (node.kind) {
    case 'director':
      return mergeNodeConfigs([
        getDriver(node).configureDirector(lab, node),
        node.manual || node.isMirrored || node.hasBootFiles ? {} : buildHiddenVipConfig(lab, node),
      ]);
    case 'realserver': {
      const prepared = { ...lab, services: lab.preparedServices ?? lab.services };
      const servers = node.pooledServers ?? [node];
      const config = mergeNodeConfigs(servers.map((server) => buildRealServerConfig(prepared, server)));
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
