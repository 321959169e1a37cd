// The services of the directors' proxies, and what the lab supplies so that their files run unchanged.

import { posix } from 'node:path';
import { hasOwnServer } from '../../core/model/derived-services.ts';
import { findNodeByAddress, getNode, getNodeAddresses, hasAddress } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import type { Address } from '../../core/net/cidr.ts';
import { formatEndpoint, isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { getPortKind } from '../../nodes/apps/app.ts';
import type { NodeExtension } from '../../nodes/stand-ins.ts';
import { buildWebServer, createFile, extendNode, SAFE_NAME, SAFE_PATH } from '../../nodes/stand-ins.ts';
import { toUserFile } from '../import/local-files.ts';
import type { Backend, BackendPort, BackendServer, ProxyConfig, RequiredFile } from '../proxy/proxy-config.ts';
import { listensOn } from '../proxy/proxy-config.ts';
import type { DeriveContext, DerivedEntry, Entry } from './context.ts';

/** The lab's certificate authority. Every node has it. */
const AUTHORITY = { certificate: '/lab/tls/cert.pem', key: '/lab/tls/key.pem' };

/** A director's certificate, which names every host that its services are asked for. */
const CERTIFICATE = '/lab/tls/proxy.pem';

/** More servers than this are not all required to respond: 32 clients may miss one. */
const MAX_REQUIRED_SERVERS = 4;

/** Finds the node of a backend server. A loopback address is the director itself. */
function findBackendNode({ host }: BackendServer, director: string, { nodes }: DeriveContext): LabNode | undefined {
  const address = parseAddress(host);
  if (host === 'localhost' || (address && isLoopback(address))) return getNode({ nodes }, director);
  return address
    ? findNodeByAddress({ nodes }, address.text)
    : nodes.find(({ hostnames }) => hostnames?.includes(host));
}

/** Returns whether the lab file gives a node the server itself, so that the lab adds none. */
function hasUserServer(node: LabNode, { port, protocol }: BackendPort): boolean {
  return node.container !== undefined || hasOwnServer(node, protocol === 'udp' ? 'udp' : 'tcp', port);
}

function findBackendObstacle(
  { name, servers, obstacle }: Backend,
  director: string,
  context: DeriveContext,
): string | undefined {
  const nodes = servers.map((server) => findBackendNode(server, director, context));
  const missing = servers.find((_, i) => !nodes[i]);
  if (missing) return `no node of the lab is ${missing.host}; add one with that address or with \`hostnames\``;
  const isSupplied = servers[0] && servers.every((server, i) => nodes[i] && hasUserServer(nodes[i], server));
  return obstacle === undefined || isSupplied
    ? undefined
    : `backend ${name}: ${obstacle}; give its nodes an \`image\`, or \`programs\` with \`ready\``;
}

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

/** Finds the backends to which no service of the lab leads. A listener on a loopback address may be a second stage. */
export function findUnreachedBackends(
  vips: readonly Address[],
  { cluster, accepted }: DeriveContext,
): readonly FileFinding[] {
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

/** Derives a service for each route of each listener on each of these addresses. */
export function deriveProxyServices(vips: readonly Address[], context: DeriveContext): readonly DerivedEntry[] {
  const entries = context.cluster.directors.flatMap(({ name: director, proxy }) =>
    (proxy?.listeners ?? []).flatMap((listener) => {
      const { address, port, protocol, location, routes } = listener;
      const served = vips.filter((vip) => listensOn(listener, vip));
      const isForeign = address && !served[0] && !isLoopback(address) && !findNodeByAddress(context, address.text);
      if (!routes[0] && served[0])
        context.notes.warn(location, `port ${port}: it serves only statistics or a health page`);
      // Without any backend, it may be on an address of the director that the lab does not know.
      return (isForeign && routes.some(({ backend }) => backend) ? [address] : served).flatMap((vip) =>
        routes.map(({ request, backend }) => {
          const obstacle = isForeign
            ? `no VRRP instance manages ${vip.text}, and no director has it`
            : (listener.obstacle ?? (backend && findBackendObstacle(backend, director, context)));
          const findNames = (servers: readonly BackendServer[]) => [
            ...new Set(servers.flatMap((s) => findBackendNode(s, director, context)?.name ?? [])),
          ];
          const backends = findNames(backend?.servers ?? []);
          const areAllUsed =
            backend?.usesAllServers &&
            !listener.mayRefuse &&
            backends.length <= MAX_REQUIRED_SERVERS &&
            !backend.servers.some((s) => s.isSpare);
          const hasOwnServers = backend?.servers.some((s) =>
            hasUserServer(findBackendNode(s, director, context) ?? getNode(context, director), s),
          );
          const isLocal = backends.includes(director) && backends.length === 1;
          const usesTls = listener.usesTls || (listener.isTransparent && backend?.forwardsTls);
          const isHttp = !listener.isTransparent || !hasOwnServers;
          const scheme = usesTls ? 'https' : 'http';
          const value = {
            vip: vip.text,
            port,
            protocol,
            app: protocol === 'tcp' && isHttp ? scheme : undefined,
            request: (request.host ?? request.path) ? request : undefined,
            response: hasOwnServers || !isHttp ? undefined : buildPortExpectation(backend, request.path, proxy),
            servers:
              areAllUsed && backends[0] && !hasOwnServers && !isLocal && protocol === 'tcp' ? backends : undefined,
          };
          return {
            subject: `${protocol} ${formatEndpoint(vip.text, port)}`,
            location,
            obstacle,
            value,
            backends: isLocal ? [] : backends,
            reachesStandIns: backends.length > 0 && !hasOwnServers && protocol === 'tcp',
          };
        }),
      );
    }),
  );
  const getKey = ({ subject, value: { request } }: (typeof entries)[number]) =>
    `${subject} ${request?.host} ${request?.path ?? '/'}`;
  const unique = entries.filter((entry, i) => entries.findIndex((other) => getKey(other) === getKey(entry)) === i);
  return unique.map((entry, i) => {
    const { protocol, port } = entry.value;
    const count = unique.slice(0, i).filter(({ value }) => value.port === port && value.protocol === protocol).length;
    return {
      ...entry,
      section: 'services',
      name: `port${port}${protocol === 'udp' ? 'udp' : ''}${count > 0 ? `-${count + 1}` : ''}`,
    };
  });
}

/** Returns what a node must serve as a backend of the proxies. */
export function buildBackend(node: LabNode, context: DeriveContext): NodeExtension {
  const uses = context.cluster.directors.flatMap(({ name, proxy }) =>
    (proxy?.backends ?? []).flatMap(({ servers, pages }) =>
      servers
        .filter((server) => findBackendNode(server, name, context)?.name === node.name && !hasUserServer(node, server))
        .map((server) => ({ server, pages })),
    ),
  );
  const pages = uses.flatMap((use) =>
    use.pages.map(({ path, status, text }) => ({ path, status, content: text.replaceAll('$', '') })),
  );
  const all = uses.flatMap(({ server }) =>
    [server, server.check ?? []].flat().map((port) => ({ ...port, host: server.host })),
  );
  const isLocal = node.kind === 'director';
  const getKey = ({ port, protocol, host }: (typeof all)[number]) => `${port} ${protocol === 'udp'} ${isLocal && host}`;
  const ports = all.filter((port, i) => all.findIndex((other) => getKey(other) === getKey(port)) === i);
  if (!ports[0]) return {};
  if (!isLocal)
    return {
      pages,
      serve: ports.map(({ port, protocol, expectsProxyHeader }) => ({
        port,
        protocol,
        ...(expectsProxyHeader && { expectsProxyHeader }),
      })),
    };
  // The proxy may listen on the same ports of a VIP.
  const listeners = ports.map(({ port, protocol, expectsProxyHeader, host }) => ({
    port,
    portKind: getPortKind(protocol === 'udp' ? 'tcp' : protocol, expectsProxyHeader),
    address: host === 'localhost' ? '127.0.0.1' : (parseAddress(host)?.text ?? getNodeAddresses(node)[0]),
  }));
  return buildWebServer(extendNode(node, { pages }), 'backend', listeners);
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
