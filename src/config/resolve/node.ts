import { posix } from 'node:path';
import { getFabricPortName, isBehindKni } from '../../core/model/dpvs.ts';
import { type DriverName, KERNEL_VERSION_PATTERN, PORT_BACKENDS, STOCK_KERNELS } from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import { findSubnetLink, getLinks, type Link } from '../../core/model/lookup.ts';
import type { HostAddress, KniAddress, LabNode, Lip, Page, ServedPort, UserFile } from '../../core/model/node.ts';
import { getHostPrefix, isInNetwork, parseSubnet } from '../../core/net/cidr.ts';
import { NODE_SCRIPTS_FOLDER } from '../../core/util/shell.ts';
import { isBuiltInDeviceName } from '../../nodes/kernels/device-names.ts';
import { CUSTOMIZABLE_KERNEL, HOST_KERNEL, kernels } from '../../nodes/kernels/index.ts';
import { DEFAULT_DRIVER, drivers } from '../../programs/drivers/index.ts';
import { FRR_CONF } from '../../programs/frr/domain.ts';
import { PROGRAM_BUILDS, TABLE_MANAGERS } from '../../programs/index.ts';
import type { RawLab, RawNode } from '../schema/lab.ts';
import { withLinkAddresses } from './fabric.ts';
import { resolveDevices, resolveInterfaces, resolveRoutes } from './links.ts';
import { type Resolver, requireAddress } from './resolver.ts';
import { listRoutingKeys, resolveRoutingFile } from './routing-files.ts';

/** Resolves the custom builds, if any, and reports those that cannot be used. */
export function resolveBuilds(resolver: Resolver): CustomBuilds | undefined {
  const { kernel, builds } = resolver.raw;
  const version = typeof kernel === 'object' ? String(kernel.qemu) : undefined;
  const scope = resolver.at('kernel', CUSTOMIZABLE_KERNEL);
  if (version && KERNEL_VERSION_PATTERN.test(version) && !STOCK_KERNELS.includes(version))
    scope.reject(`no known Debian release ships kernel ${version}; expected ${STOCK_KERNELS.join(', ')}, or a folder`);
  const qemu = version && scope.resolveBuild(version, 'folder', KERNEL_VERSION_PATTERN);
  const programs = resolveProgramBuilds(resolver, builds);
  return qemu ? { qemu, ...programs } : programs;
}

/** Resolves the `builds` of the lab or of a node. Returns undefined if there are none. */
function resolveProgramBuilds(
  scope: Resolver,
  raw: RawLab['builds'],
  node?: Parameters<Resolver['resolveProgramBuild']>[2],
): CustomBuilds | undefined {
  const entries = PROGRAM_BUILDS.flatMap((builds) => {
    const value = raw?.[builds.name];
    const build = value && scope.at('builds', builds.name).resolveProgramBuild(builds, value, node);
    return build ? [[builds.name, build]] : [];
  });
  return entries[0] && Object.fromEntries(entries);
}

/** Matches a per-device sysctl and captures the device name. The last component has no dot or slash (sysctl(8)). */
const DEVICE_SYSCTL = /^net[./]ipv[46][./](?:conf|neigh)[./](.+)[./]\w+$/;
/** Matches the per-device, IPVS and IP sysctls that take a single 32-bit integer. */
const INTEGER_SYSCTL =
  /^net[./]ipv[46][./](?:(?:conf|neigh)[./].+[./](?!stable_secret$)|vs[./](?!(?:sync_threshold|est_cpulist)$)|(?:ip_forward|ip_nonlocal_bind|bindv6only)$)/;
const INT32_LIMIT = 2 ** 31;

/** Resolves a node's sysctls. Reports unknown devices and values that the kernel would reject. */
function resolveSysctls(scope: Resolver, node: string, raw: RawNode, links: readonly Link[]): LabNode['sysctls'] {
  const sysctls = Object.entries(raw.sysctls ?? {}).map(([name, value]) => [name, String(value)] as const);
  const devices = links.map((l) => l.name);
  for (const [name, value] of sysctls) {
    const device = DEVICE_SYSCTL.exec(name)?.[1];
    if (device && !isBuiltInDeviceName(device) && !devices.includes(device))
      scope.rejectKey(name, `"${node}" has no device "${device}"; it has ${devices.join(', ')}`);
    const number = Number(value);
    const isInt32 = Number.isInteger(number) && number >= -INT32_LIMIT && number < INT32_LIMIT && value.trim() !== '';
    if (INTEGER_SYSCTL.test(name) && !isInt32)
      scope.reject(name, `expected an integer from ${-INT32_LIMIT} to ${INT32_LIMIT - 1}, not ${value || 'nothing'}`);
  }
  return Object.fromEntries(sysctls);
}

/** IFNAMSIZ, excluding the terminating NUL. */
const MAX_INTERFACE_NAME_BYTES = 15;

/** Resolves a node's interfaces, devices, addresses, routes and files. */
export function resolveNode(resolver: Resolver, name: string): LabNode {
  const { raw: lab, options } = resolver;
  const raw = lab.nodes[name] as RawNode;
  const scope = resolver.at('nodes', name);
  const driver = raw.kind === 'director' ? (raw.driver ?? options.driver ?? lab.driver ?? DEFAULT_DRIVER) : undefined;
  const portBackends = driver && drivers[driver].ports;
  const ports = portBackends && (raw.ports ?? options.dpvsPorts ?? PORT_BACKENDS[0]);
  const kernel = raw.kernel ?? (typeof lab.kernel === 'object' ? CUSTOMIZABLE_KERNEL : (lab.kernel ?? 'auto'));
  const isBlank = isLeftBlank(raw) && kernel !== HOST_KERNEL && ports !== 'virtio';
  const usesKni = isBehindKni({ ports, isBlank });
  const interfaces = resolveInterfaces(scope, name, raw, portBackends?.[usesKni ? 'virtio' : 'af_packet']);
  if (interfaces.length === 0) {
    const names = [...scope.segments.keys()].map((s) => `"${s}"`).join(' or ');
    scope.rejectKey(`node "${name}" is not on any segment; give it an address on ${names || 'one'}`);
  }
  const maxInterfaces = interfaces.findIndex((_, i) => getFabricPortName(name, i).length > MAX_INTERFACE_NAME_BYTES);
  if (maxInterfaces >= 0)
    scope.rejectKey(
      `node "${name}" has ${interfaces.length} interfaces, but a name of this length allows only ${maxInterfaces}; shorten the name`,
    );
  validateKeys(scope, name, raw, driver);
  validateProgramPorts(scope, raw);
  const readFile = (key: 'dpvs_conf' | 'setup' | 'restore' | 'keepalived') =>
    scope.at(key).readUserFile([raw[key]].flat()[0]);
  const dpvsConf = readFile('dpvs_conf');
  const devices = resolveDevices(scope, name, raw, interfaces, portBackends !== undefined);
  const [setup, keepalived] = [readFile('setup'), readFile('keepalived')];
  const builds = resolveProgramBuilds(scope, raw.builds, { name, driver });
  const restore = readFile('restore');
  if (restore && !isBlank)
    scope.rejectKey('restore', 'restore applies to a blank node, which has `manual: true` and no setup or programs');
  if (raw.config_paths && !isBlank)
    scope.rejectKey(
      'config_paths',
      'config_paths applies to a blank node, which has `manual: true` and no setup or programs',
    );
  const configPaths = Object.entries(raw.config_paths ?? {}).map(([program, paths]) => [program, [paths].flat()]);
  const node = {
    name,
    kind: raw.kind,
    kernel,
    needs: [...new Set([...((driver && lab.needs) ?? []), ...(raw.needs ?? [])])],
    ...(driver && { driver }),
    ...(raw.workers && { workers: raw.workers }),
    ...(ports && usesKni && { ports }),
    ...(raw.uoa && { uoa: raw.uoa }),
    ...(dpvsConf && { dpvsConf }),
    interfaces,
    devices,
    // A KNI device stays up, so the driver rejects `carrier: true`.
    carrier: raw.carrier ?? (!usesKni && (isBlank || needsCarrier(lab, name))),
    lips: [],
    routes: [],
    sysctls: resolveSysctls(scope.at('sysctls'), name, raw, [...interfaces, ...devices]),
    serve: (raw.serve ?? []).map(parseServedPort),
    ...(raw.hostnames && { hostnames: raw.hostnames }),
    ...(raw.extra_hosts && { extraHosts: raw.extra_hosts }),
    ...(raw.pages && { pages: resolvePages(scope, raw.pages) }),
    manual: raw.manual ?? false,
    ...(isBlank && { isBlank }),
    ...(restore && { restore }),
    ...(raw.config_paths && { configPaths: Object.fromEntries(configPaths) }),
    files: resolveFiles(scope, raw, isBlank),
    ...(setup && { setup }),
    ...(raw.drain && { drain: { node: raw.drain.on ?? name, command: raw.drain.command, undo: raw.drain.undo } }),
    ...(keepalived && { keepalived }),
    ...(builds && { builds }),
    ...resolveUserSoftware(raw),
  } satisfies LabNode;
  const routed = withLinkAddresses({ ...node, ...resolveRoutingFile(scope, node, raw) });
  const kni = resolveKniAddresses(scope.at('kni'), routed, raw);
  return {
    ...routed,
    ...(kni.length > 0 && { kni }),
    ...resolveLoopbacks(scope.at('loopbacks'), name, raw),
    lips: resolveLips(scope.at('lips'), routed, raw),
    routes: resolveRoutes(scope, routed, raw),
  };
}

/** Resolves the addresses on `lo`. One that a director shares with a service or another director is a VIP. */
function resolveLoopbacks(scope: Resolver, name: string, raw: RawNode): Partial<LabNode> {
  if (!raw.loopbacks) return {};
  const { nodes, services, blackBoxServices } = scope.raw;
  const peers = Object.entries(nodes).filter(([other, { kind }]) => other !== name && kind === 'director');
  const declared = Object.values({ ...services, ...blackBoxServices }).map(({ vip }) => vip);
  const vips = raw.kind === 'director' ? [...declared, ...peers.flatMap(([, peer]) => peer.loopbacks ?? [])] : [];
  const items = scope.listItems(raw.loopbacks).map(([text, item]) => ({ ...parseHostAddress(text), item }));
  const own = items.filter(({ address }) => !vips.some((vip) => parseHostAddress(vip).address === address));
  for (const { address, prefix, item } of own)
    item.assignAddress(`${address}/${prefix}`, `an address of node "${name}"`);
  return {
    ...(own.length > 0 && { loopbacks: own.map(({ address }) => address) }),
    ...(items.length > 0 && { declaredLoopbacks: items.map(({ address, prefix }) => ({ address, prefix })) }),
  };
}

function parseHostAddress(text: string): HostAddress {
  const subnet = parseSubnet(text);
  const address = subnet?.address ?? requireAddress(text);
  return { address: address.text, prefix: subnet?.prefix ?? getHostPrefix(address.family) };
}

/** Returns whether the lab file gives a manual node nothing to run. */
function isLeftBlank(raw: RawNode): boolean {
  const software = [raw.setup, raw.programs, raw.serve, raw.image, raw.ipvsadm, raw.haproxy, raw.nginx];
  const hasSoftware = software.some(Boolean) || listRoutingKeys(raw).length > 0;
  return raw.manual === true && !hasSoftware;
}

/** The keys that only a director can have, each with the reason. */
const DIRECTOR_KEYS = {
  lips: 'only a director has LIPs',
  keepalived: 'keepalived runs on directors',
  ipvsadm: 'ipvsadm runs on directors',
  backup_of: 'backup_of applies to directors',
  driver: 'only a director has a driver',
  workers: 'only a director has workers',
  ports: 'only a director has ports',
  kni: 'only a director has KNI devices',
};

/** Reports keys that do not apply to a node's kind or driver, or that contradict each other. */
function validateKeys(scope: Resolver, name: string, raw: RawNode, driver: DriverName | undefined): void {
  for (const [key, reason] of Object.entries(DIRECTOR_KEYS))
    if (!driver && raw[key]) scope.rejectKey(key, `${reason}; "${name}" is a ${raw.kind}`);
  for (const key of ['config_id', 'config_test'] as const)
    if (raw[key] !== undefined && !raw.keepalived)
      scope.rejectKey(key, `${key} applies to your own keepalived.conf; add keepalived: FILE`);
  if (raw.arguments && !raw.ipvsadm) scope.rejectKey('arguments', 'arguments applies to a script; add ipvsadm: FILE');
  for (const { name: key } of TABLE_MANAGERS)
    if (raw[key] && (!driver || raw.manual || drivers[driver].dataPlane))
      scope.rejectKey(key, `${key} runs on a director with kernel LVS that is not manual`);
  if (raw.root && (raw.setup || raw.manual || raw.image))
    scope.rejectKey('root', `"${name}" boots from this folder, so it cannot have setup, manual or image`);
  if (raw.keepalived && raw.manual)
    scope.rejectKey(
      'keepalived',
      `"${name}" is manual, so lvslab does not start keepalived on it; start it in your setup script`,
    );
  if (raw.image && ![undefined, 'auto', HOST_KERNEL].includes(raw.kernel))
    scope.reject('kernel', `an image runs on the host's kernel; remove kernel from "${name}"`);
  const { maxWorkers, ports } = driver ? drivers[driver] : {};
  if (driver && raw.workers && !maxWorkers)
    scope.rejectKey('workers', `driver ${driver} has no workers: the kernel uses every CPU`);
  if (raw.workers && maxWorkers && raw.workers > maxWorkers)
    scope.reject('workers', `driver ${driver} supports at most ${maxWorkers} workers in a lab`);
  if (driver && raw.ports && !ports)
    scope.rejectKey('ports', `driver ${driver} does not support ports: the kernel manages the interfaces`);
  for (const key of ['port_names', 'uoa', 'dpvs_conf'] as const)
    if (raw[key] && !ports) scope.rejectKey(key, `only a director with driver dpvs has ${key}`);
  if (raw.dpvs_conf && raw.uoa) scope.rejectKey('uoa', `set uoa_mode in ${raw.dpvs_conf} instead`);
  if (raw.dpvs_conf && scope.raw.timeouts)
    scope.root.rejectKey('timeouts', `set the timeouts in ${raw.dpvs_conf} instead`);
}

function resolveUserSoftware(raw: RawNode): Partial<LabNode> {
  const programs = Object.entries(raw.programs ?? {}).map(([name, { command, ready = [], reload }]) => ({
    name,
    command,
    ready: [ready].flat(),
    ...(reload && { configPaths: [reload].flat() }),
  }));
  return {
    ...(raw.config_id === undefined ? {} : { configId: raw.config_id }),
    ...(raw.config_test === false ? { allowsConfigErrors: true } : {}),
    ...(raw.environment ? { environment: Object.entries(raw.environment).map((pair) => pair.join('=')) } : {}),
    ...(raw.image === undefined ? {} : { container: { image: raw.image }, kernel: HOST_KERNEL }),
    ...(raw.packages ? { packages: [...new Set(raw.packages)].sort() } : {}),
    ...(programs.length > 0 ? { programs } : {}),
  };
}

/** Reports a program's port that is also in `serve`. The built-in server would respond in the program's place. */
function validateProgramPorts(scope: Resolver, { programs = {}, serve = [] }: RawNode): void {
  for (const [i, { port, protocol }] of serve.map(parseServedPort).entries()) {
    const condition = `${protocol === 'tls' ? 'tcp' : protocol}:${port}`;
    const program = Object.keys(programs).find((key) => [programs[key]?.ready].flat().includes(condition));
    const message = `${program} listens on port ${port}, so the built-in server cannot; remove the port from serve`;
    if (program) scope.reject(['serve', i], message);
  }
}

/** Returns whether the lab relies on the node detecting carrier loss. The default scenario cuts each of its links. */
function needsCarrier({ vrrp = {}, scenario }: RawLab, node: string): boolean {
  const instances = Object.values(vrrp).filter(({ priorities }) => priorities[node]);
  return instances.some(({ sync, track }) => !scenario || sync || track?.some(({ segment }) => segment));
}

function parseServedPort(text: string): ServedPort {
  const [port = '', protocol, proxy] = text.split(/[/+]/);
  return {
    port: Number(port),
    protocol: protocol as ServedPort['protocol'],
    ...(proxy && { expectsProxyHeader: true }),
  };
}

function resolvePages(scope: Resolver, pages: NonNullable<RawNode['pages']>): readonly Page[] {
  return Object.entries(pages).flatMap(([path, page]) => {
    if (typeof page === 'string') return { path, status: 200, content: page };
    if ('status' in page) return { path, status: page.status, content: page.text ?? '' };
    const content = scope.at('pages', path, 'file').readUserFile(page.file);
    return content ? { path, status: 200, content } : [];
  });
}

function resolveLips(scope: Resolver, node: LabNode, raw: RawNode): Lip[] {
  return scope.listItems(raw.lips).flatMap(([text, item]) => {
    const { address } = item.assignAddress(text, `a LIP of director "${node.name}"`);
    const link = findSubnetLink(node, address.text);
    if (!link)
      item.reject(`LIP ${text} is outside every segment that "${node.name}" is on; real servers cannot reply to it`);
    return link ? { address: address.text, interface: link.name } : [];
  });
}

/** Resolves KNI addresses, assigning each to the interface on its subnet. */
function resolveKniAddresses(scope: Resolver, node: LabNode, raw: RawNode): readonly KniAddress[] {
  return scope.listItems(raw.kni).flatMap(([text, item]) => {
    const { address } = item.assignAddress(text, `a KNI address of director "${node.name}"`);
    if (address.family !== 4) item.reject(`${text} is IPv6; only IPv4 KNI addresses are supported`);
    for (const { name, addresses } of getLinks(node)) {
      const neighbour = addresses.find((a) => isInNetwork(address.text, `${a.address}/${a.prefix}`));
      if (neighbour) return { address: address.text, prefix: neighbour.prefix, interface: name };
    }
    item.reject(`KNI address ${text} is not on the subnet of any link of "${node.name}"`);
    return [];
  });
}

/** Folders reserved for lvslab and the kernel. */
const RESERVED_FOLDERS: Readonly<Record<string, string>> = {
  '/lab': 'reserved for lvslab files',
  [NODE_SCRIPTS_FOLDER]: 'reserved for lvslab programs',
  '/proc': 'reserved for the kernel',
  '/sys': 'reserved for the kernel',
  '/dev': 'reserved for the kernel',
};
/** The only folder below /dev that may hold the user's files. */
const SHARED_MEMORY_DIR = '/dev/shm/';
/** lvslab's programs in a node (images/node/Dockerfile), excluding kernel-specific ones. */
const PROGRAMS = [
  'nodectl',
  'svc',
  'probe',
  'heartbeat',
  'monitor',
  'dump-checkers',
  'netctl',
  'request',
  'responder',
  'summarize',
  'ask',
  'udp-server',
  'answer',
  'tcp-reset',
].map((p) => `/usr/local/bin/${p}`);
/** Directories that exist in every node and cannot be replaced by a file. */
const DIRECTORIES = [
  '/',
  '/bin',
  '/boot',
  '/etc',
  '/home',
  '/lib',
  '/lib64',
  '/media',
  '/mnt',
  '/opt',
  '/root',
  '/run',
  '/sbin',
  '/srv',
  '/tmp',
  '/usr',
  '/var',
  '/usr/bin',
  '/usr/lib',
  '/usr/libexec',
  '/usr/local',
  '/usr/local/bin',
  '/usr/local/sbin',
  '/usr/sbin',
  '/usr/share',
  '/var/cache',
  '/var/lib',
  '/var/lock',
  '/var/log',
  '/var/run',
  '/var/tmp',
  '/etc/frr',
  '/etc/iproute2',
  '/etc/keepalived',
  '/etc/mysql',
  '/etc/nginx',
  '/run/frr',
  '/dev/shm',
];

/**
 * Length limits for a path and for one component (path_resolution(7)). The path limit leaves room for the staging
 * folder.
 */
const MAX_BYTES = { path: 4000, name: 255 };

/** Reads a node's custom files and validates their target paths. */
function resolveFiles(scope: Resolver, { files = {} }: RawNode, isBlank: boolean): Record<string, UserFile> {
  const resolved: Record<string, UserFile> = {};
  for (const [to, from] of Object.entries(files)) {
    if (to === FRR_CONF && !isBlank) continue; // the same as `frr`
    const parentFile = Object.keys(files).find((other) => to.startsWith(`${other}/`));
    const error = validateTargetPath(to) ?? (parentFile && `"${parentFile}" is a file, not a directory`);
    if (error) scope.rejectKey(['files', to], `invalid path ${JSON.stringify(to)}: ${error}`);
    const file = scope.at('files', to).readUserFile(from, { mayBeExternal: true });
    if (file) resolved[to] = file;
  }
  return resolved;
}

/** Returns the reason that an absolute path is not a valid target, or undefined if it is valid. */
export function validateTargetPath(path: string): string | undefined {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern detects control characters
  if (/[\x00-\x1f\x7f]/.test(path)) return 'it contains a control character';
  const normalized = posix.resolve('/', path);
  const reserved = Object.keys(RESERVED_FOLDERS).find(
    (folder) => `${normalized}/`.startsWith(`${folder}/`) && !normalized.startsWith(SHARED_MEMORY_DIR),
  );
  if (reserved !== undefined) return RESERVED_FOLDERS[reserved];
  if (DIRECTORIES.includes(normalized)) return 'it is a directory; append the file name';
  if (normalized !== path)
    return path.endsWith('/') ? 'it ends with a slash, like a directory' : `write it as ${normalized}`;
  if (PROGRAMS.includes(normalized) || Object.values(kernels).some((k) => k.programs.includes(normalized)))
    return 'it would overwrite an lvslab program';
  const hasLongName = normalized.split('/').some((name) => Buffer.byteLength(name) > MAX_BYTES.name);
  return hasLongName || Buffer.byteLength(normalized) > MAX_BYTES.path
    ? `a path is limited to ${MAX_BYTES.path} bytes, and each component to ${MAX_BYTES.name}`
    : undefined;
}
