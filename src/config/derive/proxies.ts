// The services of the directors' proxies, and what the lab supplies so that their files run unchanged.

import { posix } from 'node:path';
import { AUTHORITY, extendNode, SAFE_NAME, SAFE_PATH } from '../../cluster/stand-ins.ts';
import {
  findNodeByAddress,
  findRoute,
  findSubnetLink,
  getDirectors,
  getNode,
  getNodeAddresses,
  hasAddress,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { type Address, formatEndpoint, isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { createFile } from '../../nodes/base/node-config.ts';
import { toUserFile } from '../../programs/common/config-folder.ts';
import {
  type Backend,
  type Listener,
  listensOn,
  type ProxyConfig,
  type ProxyRoute,
  type RequiredFile,
} from '../../programs/common/proxy-config.ts';
import { listBoundAddresses } from '../import/anycast.ts';
import { type ImportedDirector, withNames } from '../import/cluster.ts';
import { findBackendNode, hasUserServer } from './backends.ts';
import { type DeriveContext, type DerivedEntry, type Entry, toEntries } from './context.ts';
import { listAnycastVips } from './routing.ts';

/** A director's certificate, which names every host that its services are asked for. */
const CERTIFICATE = '/lab/tls/proxy.pem';

/** More servers than this are not all required to respond: 32 clients may miss one. */
const MAX_REQUIRED_SERVERS = 4;

/** If another backend is on the same hosts, only the port in a server's default page shows which one has responded. */
function buildPortExpectation(backend: Backend | undefined, path = '/', proxy?: ProxyConfig): Entry | undefined {
  const [first] = backend?.servers ?? [];
  const hasSibling = proxy?.backends.some((b) =>
    b.servers.some((s) => s.host === first?.host && s.port !== first.port),
  );
  const hasOwnPage = proxy?.backends.some(({ pages }) => pages.some((page) => page.path === path));
  const isUniform = backend?.servers.every(({ port }) => port === first?.port);
  return hasSibling && isUniform && !hasOwnPage ? { contains: `:${first?.port}` } : undefined;
}

/** Lists the addresses at which clients may reach a proxy: those of VRRP and the routed ones, or else the directors' own. */
function listProxyAddresses({ cluster, nodes, source }: DeriveContext): readonly Address[] {
  const file = source.value as Entry;
  const routed = listAnycastVips({ cluster, nodes, source }).map(({ text }) => text);
  const floating = [
    ...cluster.vips.map(({ address }) => address.text),
    ...routed,
    ...toEntries(file['vrrp']).flatMap(([, { addresses }]) =>
      Array.isArray(addresses) ? addresses.map((text) => String(text).replace(/\/.*/, '')) : [],
    ),
    ...toEntries(file['services']).flatMap(([, { vip }]) => (typeof vip === 'string' ? vip : [])),
  ];
  const isReachable = (address: string) =>
    nodes.some((n) => n.kind === 'client' && (findSubnetLink(n, address) ?? findRoute(n, address)));
  const own = getDirectors({ nodes }).flatMap(getNodeAddresses);
  // Beside routed VIPs, an address of a director counts only if a listener names it.
  const named = routed[0]
    ? own.filter((address) => cluster.directors.some((d) => listBoundAddresses(d).includes(address)))
    : [];
  const texts = floating[0] ? [...floating, ...named] : own;
  return [...new Set(texts)].flatMap((text) => (isReachable(text) && parseAddress(text)) || []);
}

/** Finds the backends to which no service of the lab leads. A listener on a loopback address may be a second stage. */
export function findUnreachedBackends(context: DeriveContext): readonly FileFinding[] {
  const { cluster, accepted } = context;
  const vips = listProxyAddresses(context);
  return cluster.directors.flatMap(({ proxy }) => {
    const reached = (proxy?.listeners ?? [])
      .filter((l) => vips.some((vip) => listensOn(l, vip)) || (l.address && isLoopback(l.address)))
      .flatMap(({ routes }) => routes.map(({ backend }) => backend?.name));
    return (proxy?.backends ?? []).flatMap(({ name, servers }): FileFinding | [] => {
      const subject = `backend ${name}`;
      const actual = `the lab knows no request to a VIP that leads to it; if that is intended, add \`untested: ["${subject}"]\` to the lab file, and a service with that \`request\``;
      return servers[0] && !reached.includes(name) && !accepted.includes(subject)
        ? { id: 'files.tested', subject, verdict: 'inconclusive', actual }
        : [];
    });
  });
}

/** Describes the service that a route of a director's listener provides, on whichever address. */
function describeRoute(route: ProxyRoute, listener: Listener, director: ImportedDirector, context: DeriveContext) {
  const { request, backend } = route;
  const { port, protocol, isTransparent } = listener;
  const servers = (backend?.servers ?? []).map((s) => ({ ...s, node: findBackendNode(s, director.name, context) }));
  const backends = [...new Set(servers.flatMap(({ node }) => node?.name ?? []))];
  const supplied = servers.filter((server) => hasUserServer(server.node ?? getNode(context, director.name), server));
  const missing = servers.find(({ node }) => !node);
  const obstacle = [
    listener.obstacle,
    missing && `no node of the lab is ${missing.host}; add one with that address or with \`hostnames\``,
    backend?.obstacle &&
      (!servers[0] || supplied.length < servers.length) &&
      `backend ${backend.name}: ${backend.obstacle}; give its nodes an \`image\`, or \`programs\` with \`ready\``,
  ].find((text) => typeof text === 'string');
  const areAllUsed =
    backend?.usesAllServers &&
    !listener.mayRefuse &&
    backends.length <= MAX_REQUIRED_SERVERS &&
    !servers.some(({ isSpare }) => isSpare);
  const isLocal = backends.includes(director.name) && backends.length === 1;
  const reachesStandIns = backends.length > 0 && !supplied[0] && protocol === 'tcp';
  const scheme = listener.usesTls || (isTransparent && backend?.forwardsTls) ? 'https' : 'http';
  const value = {
    port,
    protocol,
    app: protocol === 'tcp' && !(isTransparent && supplied[0]) ? scheme : undefined,
    request: (request.host ?? request.path) ? request : undefined,
    response: supplied[0] ? undefined : buildPortExpectation(backend, request.path, director.proxy),
    servers: areAllUsed && reachesStandIns && !isLocal ? backends : undefined,
  };
  const preferred = [...new Set(servers.flatMap(({ node, isSpare }) => (node && !isSpare ? node.name : [])))];
  const { location } = listener;
  return {
    location,
    obstacle,
    value,
    backends: isLocal ? [] : backends,
    preferred,
    isSticky: backend?.isSticky,
    reachesStandIns,
  };
}

/**
 * Lists the nodes that only some directors prefer on a route, as when each has the other rack as its spare. Lists none
 * if a director has other nodes or prefers fewer, because a failover then changes what the service can do.
 */
function listAlternateServers(routes: readonly ReturnType<typeof describeRoute>[]): readonly string[] {
  const shapes = new Set(routes.map(({ backends, preferred }) => `${backends.toSorted()} ${preferred.length}`));
  const nodes = shapes.size === 1 ? [...new Set(routes.flatMap(({ preferred }) => preferred))] : [];
  return nodes.filter((node) => routes.some(({ preferred }) => !preferred.includes(node)));
}

/** Derives a service for each route of each listener, on each address at which clients may reach it. */
export function deriveProxyServices(context: DeriveContext): readonly DerivedEntry[] {
  const vips = listProxyAddresses(context);
  const entries = context.cluster.directors.flatMap((director) =>
    (director.proxy?.listeners ?? []).flatMap((listener) => {
      const { address, port, protocol, location, routes } = listener;
      const served = vips.filter((vip) => listensOn(listener, vip));
      const isForeign = address && !served[0] && !isLoopback(address) && !findNodeByAddress(context, address.text);
      if (!routes[0] && served[0])
        context.notes.warn(location, `port ${port}: it serves only statistics or a health page`);
      const services = routes.map((route) => describeRoute(route, listener, director, context));
      // Without any backend, it may be on an address of the director that the lab does not know.
      return (isForeign && routes.some(({ backend }) => backend) ? [address] : served).flatMap((vip) =>
        services.map((service) => ({
          ...service,
          section: 'services' as const,
          subject: `${protocol} ${formatEndpoint(vip.text, port)}`,
          obstacle: isForeign ? `no VRRP instance manages ${vip.text}, and no director has it` : service.obstacle,
          value: { vip: vip.text, ...service.value },
        })),
      );
    }),
  );
  const getKey = ({ subject, value: { request } }: (typeof entries)[number]) =>
    `${subject} ${request?.host} ${request?.path ?? '/'}`;
  const unique = uniqueBy(entries, getKey).map((entry) => {
    if (entry.isSticky) return { ...entry, alternateServers: entry.backends };
    const alternateServers = listAlternateServers(entries.filter((other) => getKey(other) === getKey(entry)));
    if (!alternateServers[0]) return entry;
    context.notes.assume(
      entry.location,
      `the directors prefer different ones of ${formatList(alternateServers)} on purpose`,
    );
    return { ...entry, alternateServers };
  });
  return withNames(unique, ({ value }) => `port${value.port}${value.protocol === 'udp' ? 'udp' : ''}`);
}

/** The shell commands that create each kind of missing file, except those that only the user has. */
const FILE_COMMANDS: Readonly<Record<Exclude<RequiredFile['kind'], 'own'>, (path: string) => string>> = {
  bundle: (path) => `cat ${CERTIFICATE} ${AUTHORITY.key} > ${path}`,
  certificate: (path) => `cp ${CERTIFICATE} ${path}`,
  key: (path) => `cp ${AUTHORITY.key} ${path}`,
  authority: (path) => `cp ${AUTHORITY.certificate} ${path}`,
  dhparam: (path) => `openssl genpkey -genparam -algorithm DH -pkeyopt group:ffdhe2048 -out ${path}`,
  empty: (path) => `touch ${path}`,
  'error-page': (path) =>
    `printf 'HTTP/1.0 ${/\d{3}/.exec(posix.basename(path))?.[0] ?? 503} Error\\r\\nConnection: close\\r\\n\\r\\n' > ${path}`,
};

/** Returns the command that creates a user and its group, unless they exist. */
export function formatAccountCommand(user: string, group = user): readonly string[] {
  const command = `getent group ${group} > /dev/null || groupadd ${group}; getent passwd ${user} > /dev/null || useradd -g ${group} ${user}`;
  return SAFE_NAME.test(user) && SAFE_NAME.test(group) ? [command] : [];
}

/** Returns a director that runs its proxy on the user's files. */
export function withProxy(node: LabNode, proxy: ProxyConfig, { notes, proxyProcess }: DeriveContext): LabNode {
  const { program, check, listeners, logSocket, accounts } = proxy;
  // A process gets the name of the link through which it was started.
  const link = proxyProcess && `/usr/local/sbin/${proxyProcess}`;
  const command = link ? proxy.command.replace(/^\S+/, link) : proxy.command;
  const missing = proxy.missingFiles.flatMap(({ path, kind }) =>
    kind !== 'own' && SAFE_PATH.test(path) && !node.files[path] ? { path, kind } : [],
  );
  const names = new Set([
    'lvslab',
    ...listeners.flatMap(({ routes }) => routes.flatMap(({ request }) => request.host ?? [])),
  ]);
  const certificate = `openssl req -x509 -key ${AUTHORITY.key} -days 36500 -not_before 20000101000000Z -subj /CN=lvslab -addext subjectAltName=${[...names].map((name) => `DNS:${name}`).join(',')} -out ${CERTIFICATE}`;
  const folders = [
    ...proxy.folders,
    ...[...missing.map(({ path }) => path), logSocket ?? []].flat().map(posix.dirname),
  ].filter((path) => SAFE_PATH.test(path));
  const replaced = missing.filter(({ kind }) => kind !== 'error-page').map(({ path }) => path);
  if (replaced[0])
    notes.replace(undefined, `${formatList([...new Set(replaced)])}, by test certificates and empty files`);
  const foreign = listeners.find(({ address }) => address && !isLoopback(address) && !hasAddress(node, address.text));
  if (foreign)
    notes.assume(undefined, `the directors have ip_nonlocal_bind, without which ${program} cannot start on a backup`);
  // A backend on the director itself may have some of the same ports.
  const taken = node.programs?.flatMap(({ ready }) => ready) ?? [];
  const ready = [...new Set(listeners.map(({ protocol, port }) => `${protocol}:${port}`))].filter(
    (condition) => !taken.includes(condition),
  );
  const syslog = logSocket &&
    SAFE_PATH.test(logSocket) && {
      name: 'syslog',
      command: `[ ${logSocket} = /dev/log ] || ln -sf ${logSocket} /dev/log; exec ${scriptCommand('syslog', logSocket).join(' ')} >> /var/log/syslog`,
      ready: [],
    };
  const files = [...proxy.files].map(([path, file]) => [
    path,
    typeof file === 'string' ? createFile(file) : toUserFile(file),
  ]);
  return {
    ...extendNode(node, {
      packages: proxy.packages,
      files: Object.fromEntries(files),
      programs: [
        ...(syslog ? [syslog] : []),
        { name: program, command, ready, check, configPaths: [...proxy.files.keys()] },
      ],
      preparation: [
        ...(link ? [`ln -sf /usr/sbin/${program} ${link}`] : []),
        ...accounts.flatMap(({ user, group }) => formatAccountCommand(user, group)),
        `mkdir -p /run/${program} ${[...new Set(folders)].join(' ')}`,
        ...(missing.some(({ kind }) => kind === 'bundle' || kind === 'certificate') ? [certificate] : []),
        ...missing.map(({ path, kind }) => `[ -e ${path} ] || ${FILE_COMMANDS[kind](path)}`),
      ],
    }),
    sysctls: { ...(foreign && { [`net.ipv${foreign.address?.family}.ip_nonlocal_bind`]: '1' }), ...node.sysctls },
  };
}
