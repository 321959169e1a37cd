// A director runs its files unchanged, so the lab adds stand-ins for what they refer to: users, devices, ports, pages and peers.

import { posix, resolve } from 'node:path';
import { getCommandEffects } from '../../cluster/script-effects.ts';
import {
  extendNode,
  extendNodes,
  getPortProgram,
  SAFE_NAME,
  SAFE_PATH,
  withStandIns,
} from '../../cluster/stand-ins.ts';
import { hasOwnServer } from '../../core/model/derived-services.ts';
import { parseKniName } from '../../core/model/dpvs.ts';
import type { App, Protocol } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findEgressLink,
  findNodeByAddress,
  findWellKnownApp,
  getAddressFamily,
  getNode,
  getNodeAddresses,
  hasAddress,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { type Dependency, RULES_SCRIPT } from '../../core/model/user-files.ts';
import { modes } from '../../core/modes/index.ts';
import { type Address, isLoopback } from '../../core/net/cidr.ts';
import { groupByEach, listGroups } from '../../core/util/lists.ts';
import { memoize } from '../../core/util/memoize.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import { RESPONDER, SMTP_GREETING } from '../../nodes/apps/responder.ts';
import { createFile } from '../../nodes/base/node-config.ts';
import { toUserFile } from '../../programs/common/config-folder.ts';
import { type ImportNotes, toDisplayPath } from '../../programs/common/notes.ts';
import { findLastStatement, listChildren, TUNNEL_DEVICE } from '../../programs/common/statements.ts';
import { findMachineSupport } from '../../programs/drivers/index.ts';
import { findTableManager } from '../../programs/index.ts';
import {
  type DirectorConfig,
  listVips,
  type RealServerConfig,
  type VirtualServerConfig,
} from '../../programs/keepalived/config-model.ts';
import { type LoadedConfigFile, toLocalFile } from '../../programs/keepalived/preprocessor.ts';
import { hasWholeDeclarations, refusesConfigErrors } from '../declarations.ts';
import { type ImportedDirector, listServers } from '../import/cluster.ts';
import { isSameEndpoint, toServedProtocol } from '../resolve/app.ts';
import type { RawNode } from '../schema/lab.ts';
import { isPortTaken } from './backends.ts';
import type { DeriveContext } from './context.ts';
import { findWholeService } from './declared.ts';
import { buildIncludeStandIns } from './missing-files.ts';
import { listExpectedPages } from './pages.ts';
import { formatAccountCommand } from './proxy-nodes.ts';
import { findServiceApp, listHealthCheckPorts, listUsedLips } from './services.ts';

const groupByServerAddress = memoize((services: readonly VirtualServerConfig[]) =>
  groupByEach(services.entries(), ([, service]) => listServers(service).map(({ address }) => address.text)),
);

/** Lists the services that may have a real or sorry server on a node, in their order. */
function listNodeServices(node: LabNode, services: readonly VirtualServerConfig[]): readonly VirtualServerConfig[] {
  // A director is also a server under its loopback address.
  if (node.kind === 'director') return services;
  const byAddress = groupByServerAddress(services);
  const entries = new Set(getNodeAddresses(node).flatMap((address) => byAddress.get(address) ?? []));
  return [...entries].sort(([a], [b]) => a - b).map(([, service]) => service);
}

/**
 * Returns a node whose web and mail servers are the responder. nginx stays where it is the user's, where only the lab file
 * asks for a server, where it serves HTTP/3, and on a director without other servers, whose scripts usually track it.
 */
export function withResponder(
  node: LabNode,
  allServices: readonly VirtualServerConfig[],
  probePorts: LabNode['serve'],
  context: DeriveContext,
): LabNode {
  const { file, proxies } = context;
  const services = listNodeServices(node, allServices);
  const isStandIn =
    proxies.length > 0 || services.flatMap(listServers).some(({ address }) => hasAddress(node, address.text));
  // The user's own steps know the built-in web server under that name.
  const isNamed = /\bnginx\b/.test(JSON.stringify(file.scenario ?? ''));
  const servesHttp3 = services.some(
    (service) =>
      getApp(service, context) === 'http3' &&
      listServers(service).some(({ address }) => hasAddress(node, address.text)),
  );
  const hasOwnNginx = proxies.some((proxy) => proxy.node === node.name && proxy.program === 'nginx');
  const keepsNginx =
    (servesHttp3 && !hasOwnNginx) ||
    (hasWholeDeclarations(file) && !isStandIn) ||
    Object.keys(node.files).some((path) => path.startsWith('/etc/nginx/')) ||
    (node.kind === 'director' && (isNamed || probePorts.length + node.serve.length > 0));
  return keepsNginx ? node : { ...node, responder: isNamed ? 'nginx' : RESPONDER };
}

function getApp(service: VirtualServerConfig, context: DeriveContext): App {
  const endpoint = { ...service, vip: service.vip.text, protocol: service.protocol as Protocol };
  const declared = Object.values(context.file.services ?? {}).find(({ vip = '', ...other }) =>
    isSameEndpoint({ vip, ...other }, endpoint),
  );
  return declared?.app ?? findServiceApp(service, context) ?? findWellKnownApp(endpoint) ?? 'http';
}

/** Returns a node with the ports and pages that these services' health checks and sorry servers need. */
export function withServerPorts(node: LabNode, allServices: readonly VirtualServerConfig[], context: DeriveContext) {
  const services = listNodeServices(node, allServices);
  const isOwn = ({ address }: { readonly address: Address }) =>
    hasAddress(node, address.text) || (node.kind === 'director' && isLoopback(address));
  const checked = services.flatMap((service) =>
    service.realServers.filter(isOwn).flatMap((server) => listHealthCheckPorts(service, server)),
  );
  const sorry = services.flatMap((service): (typeof checked)[number] | [] => {
    if (!service.sorry || !isOwn(service.sorry)) return [];
    const app = getApp(service, context);
    const protocol = toServedProtocol(app, service.protocol as Protocol);
    return { port: service.sorry.port, protocol, speaksSmtp: app === 'smtp' };
  });
  const nameServerPorts = services
    .filter((service) => getApp(service, context) === 'dns')
    .flatMap(({ realServers }) => realServers.filter(isOwn).map(({ port }) => port));
  // A name server has its port for both TCP and UDP.
  const unserved = checked.filter(({ port, protocol }) => protocol === 'dns' || !nameServerPorts.includes(port));
  const ports = [...unserved, ...sorry].filter(({ port }) => !hasOwnServer(node, 'tcp', port));
  const served = services.filter(({ realServers }) => realServers.some(isOwn));
  const pages = served.flatMap((service) =>
    listExpectedPages(service, context).flatMap(({ node: name, page }) => (name === node.name && page) || []),
  );
  for (const { path } of pages)
    context.notes.invent(undefined, {
      kind: 'file',
      path,
      description: `the page ${path}, by one that passes its health check`,
    });
  return extendNode(node, {
    pages,
    serve: ports.map(({ port, protocol }) => ({ port, protocol })),
    standIns: [
      ...ports.flatMap(({ port, speaksSmtp }) =>
        speaksSmtp && node.responder ? { port, greeting: SMTP_GREETING } : [],
      ),
      ...listSiblingPorts(node, services, context).map((port) => ({ port, program: getPortProgram(port) })),
    ],
  });
}

/** Lists the ports on which a node has several web servers of one service. Each needs a process that can fail alone. */
function listSiblingPorts(node: LabNode, services: readonly VirtualServerConfig[], context: DeriveContext) {
  if (node.responder !== RESPONDER || node.container) return [];
  const isWeb = (service: VirtualServerConfig) =>
    service.protocol === 'tcp' && ['http', 'https'].includes(getApp(service, context));
  const listPorts = ({ realServers }: VirtualServerConfig) => [
    ...new Set(realServers.filter(({ address }) => hasAddress(node, address.text)).map(({ port }) => port)),
  ];
  return services
    .filter(isWeb)
    .map(listPorts)
    .filter((ports) => ports.length > 1)
    .flat()
    .filter((port) => !hasOwnServer(node, 'tcp', port) && !isPortTaken(node, port, undefined, context));
}

/** Returns a director that runs its table manager, if it has one. A blank node already has the packages. */
export function withTableManager(node: LabNode, director: ImportedDirector | undefined): LabNode {
  const manager = director?.config.manager;
  if (!manager) return node;
  const { program, file, furtherFiles, tree } = manager;
  const packages = node.isBlank ? [] : (findTableManager(program)?.listPackages(tree) ?? []);
  const toFile = (source: typeof file) => toUserFile({ ...source, mode: 0o644 });
  const files = Object.fromEntries(furtherFiles.map((further, i) => [`/etc/${program}-${i + 2}.cf`, toFile(further)]));
  const furtherPaths = Object.keys(files);
  return {
    ...extendNode(node, { packages, files }),
    tableManager: { program, file: toFile(file), ...(furtherPaths.length > 0 && { furtherPaths }) },
  };
}

/** Returns a director that runs its keepalived.conf or its script of DPVS commands. */
export function withBalancerFiles(node: LabNode, director: ImportedDirector, context: DeriveContext): LabNode {
  const { conf, config } = director;
  const [main, ...included] = conf?.files ?? [];
  if (config.script) {
    const preparation = (config.toolPaths ?? [])
      .filter((path) => SAFE_PATH.test(path))
      .map((path) => {
        const link = `ln -sf /usr/local/sbin/${posix.basename(path)} ${path}`;
        return `[ -e ${path} ] || { mkdir -p ${posix.dirname(path)} && ${link}; }`;
      });
    const setup = { ...createFile(config.script), path: toDisplayPath(config.file) };
    const { scriptArguments: setupArguments = [] } = config;
    return {
      ...extendNode(node, { preparation }),
      manual: true,
      setup,
      ...(setupArguments.length > 0 && { setupArguments }),
    };
  }
  if (!main && config.manager) return extendNode(node, { preparation: listTableCommands(config) });
  if (!main) return withRulesScript(node, config.file, context);
  const toFile = (file: LoadedConfigFile) => ({ ...toUserFile(toLocalFile(file)), path: resolve(file.localPath) });
  const extension = {
    files: {
      ...buildIncludeStandIns(conf?.missingIncludes ?? []),
      ...Object.fromEntries(included.map((file) => [posix.normalize(file.originalPath), toFile(file)])),
    },
    preparation: [...listPreparation(config, context.notes), ...listTableCommands(config)],
  };
  const isDescribed = hasWholeDeclarations(context.file);
  // keepalived watches the interface of every instance, where the director can notice a cut link at all.
  const watchesLinks = isDescribed ? node.carrier : config.instances.length > 0 && node.ports !== 'virtio';
  const { carrier = watchesLinks } = context.file.nodes[node.name] ?? {};
  return {
    ...extendNode(config.rules ? withRulesScript(node, config.rules.file, context) : node, extension),
    carrier,
    // Directors that name the same main file may each append other files to it.
    keepalived: { ...toFile(main), ...(node.keepalived && { path: node.keepalived.path }) },
    ...(!refusesConfigErrors(context.file, node.name) && { allowsConfigErrors: true }),
  };
}

function withRulesScript(node: LabNode, path: string, context: DeriveContext): LabNode {
  const file = context.openFolder(path).find(posix.basename(path));
  const isScript = file && /^#! ?\S*(\/|env +)(ba)?sh\b/.test(file.bytes.toString());
  // The trace has found the syntax error, after rules that the lab can test.
  const isReported = context.notes.refusals.some(
    ({ program, location }) => program === 'bash' && location.file === path,
  );
  return isScript && !isReported ? extendNode(node, { files: { [RULES_SCRIPT]: toUserFile(file) } }) : node;
}

/** Loads the ipvsadm rules beside a keepalived.conf. They are one entry, because a repeated entry would be dropped. */
function listTableCommands({ rules }: DirectorConfig): readonly string[] {
  if (!rules) return [];
  const commands = [['ipvsadm', '--clear'], ...rules.commands];
  return [commands.map((words) => words.map(quoteArgument).join(' ')).join('\n')];
}

function listPreparation({ users, tree, programs, instances }: DirectorConfig, notes: ImportNotes): readonly string[] {
  const commands = users.flatMap(({ user, group, location }) => {
    notes.invent(location, {
      kind: 'account',
      name: user,
      description: `the user ${user}, by one that the lab creates if it is missing`,
    });
    return formatAccountCommand(user, group);
  });
  // images/node/lib/check-keepalived.sh creates this user. Debian's package does not.
  const globals = listChildren(tree, 'global_defs');
  const security = findLastStatement(globals, 'enable_script_security');
  if (security && programs[0] && !findLastStatement(globals, 'script_user'))
    notes.invent(security.location, {
      kind: 'account',
      name: 'keepalived_script',
      description:
        'the user keepalived_script, by one that the lab creates; if your machine lacks it, keepalived disables the scripts that name no user',
    });
  // The director's only network namespace gets the name under which keepalived enters it (ip-netns(8)).
  const { tokens: [, namespace = ''] = [], location } = findLastStatement(tree, 'net_namespace') ?? {};
  if (SAFE_NAME.test(namespace)) {
    commands.push(`mkdir -p /run/netns && ln -sfT /proc/self/ns/net /run/netns/${namespace}`);
    notes.invent(location, {
      kind: 'device',
      name: namespace,
      description: `the network namespace ${namespace}, by the one that has all of the director's interfaces`,
    });
  }
  const tunnelled = listVips({ instances }).find(({ dev }) => dev === TUNNEL_DEVICE);
  if (tunnelled) {
    const linkUp = `ip link set ${TUNNEL_DEVICE} up`;
    commands.push(`${linkUp} 2> /dev/null || { modprobe ipip && ${linkUp}; }`);
    notes.invent(tunnelled.location, {
      kind: 'device',
      name: TUNNEL_DEVICE,
      description: `whatever brings ${TUNNEL_DEVICE} up, by the lab`,
    });
    notes.remark(
      tunnelled.location,
      `keepalived sends no gratuitous ARP for a VIP on ${TUNNEL_DEVICE}, so clients keep using the old master after a failover; remove "dev ${TUNNEL_DEVICE}"`,
    );
  }
  return commands;
}

/** Returns a lab in which each neighbour of a `bfd_instance` runs keepalived as the other end. Directors have their own, and so do nodes with a setup script or `programs`. */
export function withBfdPeers(lab: Lab, { cluster, file, notes }: DeriveContext): Lab {
  const sessions = cluster.directors.flatMap(({ name, config }) =>
    config.bfdSessions.map((session) => ({ ...session, director: name })),
  );
  const hosts = sessions.map(({ peer }) => ({ kind: 'host', address: peer.text }) as const);
  const withHosts = withStandIns(lab, hosts);
  return extendNodes(withHosts, (node) => {
    const hasOwnPeer = node.kind === 'director' || node.setup || file.nodes[node.name]?.programs;
    const own = sessions.filter(({ peer }) => !hasOwnPeer && hasAddress(node, peer.text));
    const blocks = own.map(({ peer, source, isMultihop, director }, i) => {
      const link = findEgressLink(getNode(withHosts, director), peer.text);
      const neighbour =
        source?.text ?? link?.addresses.find(({ address }) => getAddressFamily(address) === peer.family)?.address;
      notes.invent(undefined, {
        kind: 'program',
        name: 'bfd',
        description: `the BFD peer ${peer.text}, by keepalived on ${node.name}`,
      });
      // The peer works with any hop limit, so that a director with the one that routers require is not rejected.
      const options = `  multiplier 3\n  hoplimit 255\n  max_hops 255\n${isMultihop ? '  multihop\n' : ''}`;
      return `bfd_instance B${i} {\n  neighbor_ip ${neighbour}\n  source_ip ${peer.text}\n${options}}\n`;
    });
    const command = 'keepalived --dont-fork --log-console --no-syslog -f /etc/bfd-peer.conf';
    const programs = [{ name: 'bfd-peer', command, ready: [] }];
    return own[0] && { files: { '/etc/bfd-peer.conf': createFile(blocks.join('')) }, programs };
  });
}

/** Lists the faults that end a tracked BFD session of one director. A session between two directors has none that spares VRRP. */
export function listBfdDependencies(lab: Lab, { cluster, notes }: DeriveContext): readonly Dependency[] {
  return cluster.sharedInstances.flatMap(({ name, members }) =>
    members.flatMap(({ director, instance, config }) =>
      config.bfdSessions.flatMap((session): Dependency | [] => {
        const peer = findNodeByAddress(lab, session.peer.text);
        const line = instance.trackedBfd.find(({ tokens }) => tokens[0] === session.name);
        if (!line) return [];
        if (peer && peer.kind !== 'director' && !line.tokens.includes('reverse'))
          return { instances: [name], fault: `partition:NODE+${peer.name}`, node: director };
        const text = `the loss of BFD session ${session.name}: it leads to a director, or is tracked in reverse`;
        notes.warn(line.location, text);
        return [];
      }),
    ),
  );
}

/** Returns a director with the keys that its files determine. `services` are those that the lab tests. */
export function deriveDirectorKeys(
  director: ImportedDirector,
  services: readonly VirtualServerConfig[],
  declared: RawNode,
  context: DeriveContext,
): RawNode {
  const { name, config } = director;
  const node = getNode(context, name);
  // Its ports and its dpvs.conf are those that it was started with.
  if (findMachineSupport(node)) return declared;
  const usesDpvs = context.cluster.directors.some((d) => d.config.driver);
  const portNames = node.interfaces.flatMap(({ name: device, segment }) => {
    const port = config.ports.get(device);
    return port === undefined || port === parseKniName(device) ? [] : [[segment, port] as const];
  });
  const usedLips = listUsedLips(director, services, context);
  const lips = hasWholeDeclarations(context.file)
    ? [...new Set([...node.lips.map(({ address }) => address), ...usedLips])]
    : usedLips;
  const addsUoa =
    usesDpvs &&
    !hasWholeDeclarations(context.file) &&
    services.some((s) => s.protocol === 'udp' && modes[s.mode].needsLips) &&
    !declared.dpvs_conf;
  if (addsUoa && !declared.uoa)
    context.notes.assume(
      undefined,
      "dpvs.conf has DPVS's default `uoa_mode opp`, which real servers without the UOA module reject; set `uoa` or `dpvs_conf` on the directors if yours differs",
    );
  const defaults: Pick<RawNode, 'port_names' | 'ports' | 'uoa'> = {
    port_names: portNames[0] && Object.fromEntries(portNames),
    // With packet sockets, the kernel would have the fixed address too, and reset the translated connections.
    ports: config.instances[0] && config.snat.some(({ to }) => hasAddress(node, to.text)) ? 'virtio' : undefined,
    uoa: addsUoa ? 'opp' : undefined,
  };
  return Object.assign(defaults, declared, { lips: lips[0] ? [...lips] : undefined });
}

/** Describes how the lab has adapted a server to a line that is more often an error than a server of another kind. */
function describeAdaptation(server: RealServerConfig, service: VirtualServerConfig, { cluster }: DeriveContext) {
  const { address, mode, declaredPort } = server;
  const name = mode.toUpperCase();
  // A mark or a group may have several ports, of which a server can name only one.
  const ports = cluster.services.filter(({ location }) => location === service.location).map(({ port }) => port);
  if (declaredPort && service.port !== 0 && !modes[mode].mapsPorts && !ports.includes(declaredPort))
    return `${name} cannot translate to port ${declaredPort}, so it is only lvslab's guess that ${address.text} has the VIP and listens on port ${service.port}. If it does, write that port; if not, use NAT`;
  if (declaredPort && service.port === 0 && modes[mode].mapsPorts)
    return `its virtual server has no port, so ${name} does not translate to port ${declaredPort}: ${address.text} gets each request on the port that the client chose. To reach port ${declaredPort}, give the virtual server a port`;
  const [majority] = listGroups(service.realServers, (one) => one.mode).toSorted((a, b) => b.length - a.length);
  const usual = majority?.[0].mode.toUpperCase();
  if (usual === name) return undefined;
  return `it is only lvslab's guess that ${address.text} is set up for ${name}, unlike the servers in ${usual} mode. If it is not, use ${usual} for it too`;
}

/** Notes how the lab sets up the real servers. To follow a doubtful line would repair it, so the test cannot pass. */
export function noteServerSettings(lab: Lab, context: DeriveContext): void {
  const { cluster, file, notes } = context;
  const isSupplied = ({ address }: RealServerConfig) => {
    const node = findNodeByAddress(lab, address.text);
    return node?.kind === 'realserver' && (node.hasBootFiles || !node.manual) && !node.isBlank;
  };
  const isTested = ({ vip, port }: VirtualServerConfig) =>
    lab.services.some((own) => own.vip === vip.text && [0, own.port].includes(port));
  if (context.machines.length > 0 && !file.stand_ins) return;
  for (const service of cluster.services.filter((one) => isTested(one) && !findWholeService(file, one))) {
    const realServers = service.realServers.filter(isSupplied);
    for (const server of realServers) {
      const adaptation = describeAdaptation(server, { ...service, realServers }, context);
      if (adaptation) notes.omit(server.statement.location, adaptation);
      const isSetUpByUser = findNodeByAddress(lab, server.address.text)?.hasBootFiles;
      if (modes[server.mode].forwardingPath.replySender === 'real-server' && !isSetUpByUser)
        notes.assume(undefined, 'the real servers in DR or TUN mode have the VIP, and do not answer ARP for it');
    }
  }
}

/** Without systemd, a node's `systemctl` cannot tell whether a Perl daemon runs, and so would not stop it. */
export function noteTableManagerControl(lab: Lab, { cluster, notes }: DeriveContext): void {
  for (const { name, config, derived } of cluster.directors) {
    const node = getNode(lab, name);
    if (!config.manager || node.isBlank || derived) continue;
    const { program } = config.manager;
    for (const { statement } of config.programs)
      if (getCommandEffects(node, statement.tokens[1]).controlledPrograms.includes(program))
        notes.omit(statement.location, `only a blank node can control ${program} as a service`);
  }
}
