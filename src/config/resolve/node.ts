import { getFabricPortName } from '../../core/model/dpvs.ts';
import {
  type DriverName,
  KERNEL_VERSION_PATTERN,
  type KernelChoice,
  PORT_BACKENDS,
  STOCK_KERNELS,
} from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import { findSubnetLink, getLinks, type Link } from '../../core/model/lookup.ts';
import type { KniAddress, LabNode, Lip, Page, ServedPort } from '../../core/model/node.ts';
import { parseAddress, parseSubnet, subnetContains } from '../../core/net/cidr.ts';
import { DEFAULT_DRIVER, drivers } from '../../nodes/drivers/index.ts';
import { isBuiltInDeviceName } from '../../nodes/kernels/device-names.ts';
import { CUSTOMIZABLE_KERNEL, HOST_KERNEL } from '../../nodes/kernels/index.ts';
import type { RawLab } from '../schema/lab.ts';
import { validateAssignableAddress } from './address.ts';
import { resolveDevices } from './device.ts';
import { resolveFiles } from './files.ts';
import { resolveFrrFile } from './frr-domains.ts';
import { resolveInterfaces } from './interfaces.ts';
import type { Resolver } from './resolver.ts';
import { resolveRoutes } from './route.ts';

/** Returns the lab-wide kernel choice. */
function getLabKernelChoice({ kernel }: RawLab): KernelChoice {
  return typeof kernel === 'object' ? CUSTOMIZABLE_KERNEL : (kernel ?? 'auto');
}

/** Resolves the custom builds, if any, and reports those that cannot be used. */
export function resolveBuilds(resolver: Resolver): CustomBuilds | undefined {
  const { kernel, builds } = resolver.raw;
  const version = typeof kernel === 'object' ? String(kernel.qemu) : undefined;
  if (version !== undefined && KERNEL_VERSION_PATTERN.test(version) && !STOCK_KERNELS.includes(version))
    resolver.reportError(
      ['kernel', CUSTOMIZABLE_KERNEL],
      `no known Debian release ships kernel ${version}; expected ${STOCK_KERNELS.join(', ')}, or a folder`,
    );
  const qemu =
    version === undefined || KERNEL_VERSION_PATTERN.test(version)
      ? version
      : resolver.locateBuild(version, 'folder', ['kernel', CUSTOMIZABLE_KERNEL]);
  const keepalived =
    builds?.keepalived && resolver.resolveBuild(builds.keepalived, 'file or folder', ['builds', 'keepalived']);
  const frr = builds?.frr && resolver.resolveBuild(builds.frr, 'folder', ['builds', 'frr']);
  if (qemu === undefined && keepalived === undefined && frr === undefined) return undefined;
  return { ...(qemu ? { qemu } : {}), ...(keepalived ? { keepalived } : {}), ...(frr ? { frr } : {}) };
}

/** Matches a per-device sysctl and captures the device name. The last component has no dot or slash (sysctl(8)). */
const DEVICE_SYSCTL = /^net[./]ipv[46][./](?:conf|neigh)[./](.+)[./]\w+$/;
/** Matches the per-device, IPVS and IP sysctls that take a single 32-bit integer. */
const INTEGER_SYSCTL =
  /^net[./]ipv[46][./](?:(?:conf|neigh)[./].+[./](?!stable_secret$)|vs[./](?!(?:sync_threshold|est_cpulist)$)|(?:ip_forward|ip_nonlocal_bind|bindv6only)$)/;
const INT32_LIMIT = 2 ** 31;

/** Resolves a node's sysctls. Reports unknown devices and values that the kernel would reject. */
function resolveSysctls(
  resolver: Resolver,
  { name: node, ...links }: Pick<LabNode, 'name' | 'interfaces' | 'devices'>,
): Readonly<Record<string, string>> {
  const sysctls = Object.entries(resolver.raw.nodes[node]?.sysctls ?? {}).map(
    ([name, value]) => [name, String(value)] as const,
  );
  const devices = getLinks(links).map((l: Link) => l.name);
  for (const [name, value] of sysctls) {
    const path = ['nodes', node, 'sysctls', name];
    const device = DEVICE_SYSCTL.exec(name)?.[1];
    if (
      device !== undefined &&
      !isBuiltInDeviceName(device) &&
      !devices.includes(device) &&
      !resolver.isIncomplete('segments')
    )
      resolver.reportError(path, `"${node}" has no device "${device}"; it has ${devices.join(', ')}`, 'key');
    const number = Number(value);
    if (
      INTEGER_SYSCTL.test(name) &&
      !(Number.isInteger(number) && number >= -INT32_LIMIT && number < INT32_LIMIT && value.trim() !== '')
    )
      resolver.reportError(
        path,
        `expected an integer from ${-INT32_LIMIT} to ${INT32_LIMIT - 1}, not ${value || 'nothing'}`,
      );
  }
  return Object.fromEntries(sysctls);
}

type RawNode = RawLab['nodes'][string];
/** IFNAMSIZ, excluding the terminating NUL. */
const MAX_INTERFACE_NAME_BYTES = 15;

/** Resolves a node's interfaces, devices, addresses, routes and files. */
export function resolveNode(resolver: Resolver, name: string): LabNode {
  const raw = resolver.raw.nodes[name] as RawNode;
  const path = ['nodes', name];
  const driver =
    raw.kind === 'director' ? (raw.driver ?? resolver.driver ?? resolver.raw.driver ?? DEFAULT_DRIVER) : undefined;
  const portBackends = driver && drivers[driver].ports;
  const ports = portBackends && (raw.ports ?? resolver.ports);
  const interfaces = resolveInterfaces(resolver, name, raw, ports && portBackends[ports]);
  if (interfaces.length === 0 && !resolver.isIncomplete('segments')) {
    const names = [...resolver.segments.keys()].map((s) => `"${s}"`).join(' or ');
    resolver.reportError(path, `node "${name}" is not on any segment; give it an address on ${names || 'one'}`, 'key');
  }
  const maxInterfaces = interfaces.findIndex((_, i) => getFabricPortName(name, i).length > MAX_INTERFACE_NAME_BYTES);
  if (maxInterfaces >= 0)
    resolver.reportError(
      path,
      `node "${name}" has ${interfaces.length} interfaces, but a name of this length allows only ${maxInterfaces}; shorten the name`,
      'key',
    );
  if (raw.lips && raw.kind !== 'director')
    resolver.reportError([...path, 'lips'], `only a director has LIPs; "${name}" is a ${raw.kind}`, 'key');
  for (const key of ['keepalived', 'ipvsadm', 'haproxy', 'nginx', 'backup_of'] as const)
    if (raw[key] && raw.kind !== 'director')
      resolver.reportError(
        [...path, key],
        `${key} ${key === 'backup_of' ? 'applies to' : 'runs on'} directors; "${name}" is a ${raw.kind}`,
        'key',
      );
    else if (raw[key] && key !== 'keepalived' && resolver.raw.from_files === false)
      resolver.reportError([...path, key], `${key} has no effect with from_files: false; remove one of the two`, 'key');
  for (const key of ['config_id', 'config_test'] as const)
    if (raw[key] !== undefined && raw.keepalived === undefined)
      resolver.reportError([...path, key], `${key} applies to your own keepalived.conf; add keepalived: FILE`, 'key');
  if (raw.keepalived && raw.manual)
    resolver.reportError(
      [...path, 'keepalived'],
      `"${name}" is manual, so lvslab does not start keepalived on it; start it in your setup script`,
      'key',
    );
  if (raw.driver !== undefined && raw.kind !== 'director')
    resolver.reportError([...path, 'driver'], `only a director has a driver; "${name}" is a ${raw.kind}`, 'key');
  if (raw.image !== undefined && ![undefined, 'auto', HOST_KERNEL].includes(raw.kernel))
    resolver.reportError([...path, 'kernel'], `an image runs on the host's kernel; remove kernel from "${name}"`);
  validateWorkers(resolver, name, raw, driver);
  validateProgramPorts(resolver, name, raw);
  if (raw.ports !== undefined && !portBackends)
    resolver.reportError(
      [...path, 'ports'],
      driver === undefined
        ? `only a director has ports; "${name}" is a ${raw.kind}`
        : `driver ${driver} does not support ports: the kernel manages the interfaces`,
      'key',
    );
  for (const key of ['port_names', 'uoa', 'dpvs_conf'] as const)
    if (raw[key] !== undefined && !portBackends)
      resolver.reportError([...path, key], `only a director with driver dpvs has ${key}`, 'key');
  if (raw.uoa !== undefined && raw.dpvs_conf !== undefined)
    resolver.reportError([...path, 'uoa'], `set uoa_mode in ${raw.dpvs_conf} instead`, 'key');
  if (resolver.raw.timeouts !== undefined && raw.dpvs_conf !== undefined)
    resolver.reportError(['timeouts'], `set the timeouts in ${raw.dpvs_conf} instead`, 'key');
  const dpvsConf =
    raw.dpvs_conf === undefined ? undefined : resolver.readUserFile(raw.dpvs_conf, [...path, 'dpvs_conf']);
  const devices = resolveDevices(resolver, name, raw, interfaces);
  const setup = raw.setup === undefined ? undefined : resolver.readUserFile(raw.setup, [...path, 'setup']);
  const keepalived =
    raw.keepalived === undefined ? undefined : resolver.readUserFile(raw.keepalived, [...path, 'keepalived']);
  const build =
    raw.builds &&
    resolver.resolveKeepalivedBuild({ name, ...(driver && { driver }) }, raw.builds.keepalived, [
      ...path,
      'builds',
      'keepalived',
    ]);
  const baseNode = {
    name,
    kind: raw.kind,
    kernel: raw.kernel ?? getLabKernelChoice(resolver.raw),
    needs: [...new Set([...(raw.kind === 'director' ? (resolver.raw.needs ?? []) : []), ...(raw.needs ?? [])])],
    ...(driver === undefined ? {} : { driver }),
    ...(raw.workers === undefined ? {} : { workers: raw.workers }),
    ...(ports === undefined || ports === PORT_BACKENDS[0] ? {} : { ports }),
    ...(raw.uoa === undefined ? {} : { uoa: raw.uoa }),
    ...(dpvsConf ? { dpvsConf } : {}),
    interfaces,
    devices,
    carrier: raw.carrier ?? needsCarrier(resolver.raw, name),
    lips: [],
    routes: [],
    sysctls: resolveSysctls(resolver, { name, interfaces, devices }),
    serve: (raw.serve ?? []).map(parseServedPort),
    ...(raw.hostnames && { hostnames: raw.hostnames }),
    ...(raw.pages && { pages: resolvePages(resolver, name, raw.pages) }),
    manual: raw.manual ?? false,
    files: resolveFiles(resolver, name, raw),
    ...(setup ? { setup } : {}),
    ...(keepalived ? { keepalived } : {}),
    ...(build ? { builds: { keepalived: build } } : {}),
    ...resolveUserSoftware(raw),
  } satisfies LabNode;
  const kni = resolveKniAddresses(resolver, baseNode, raw);
  return {
    ...baseNode,
    ...(kni.length > 0 ? { kni } : {}),
    ...resolveFrrFile(resolver, baseNode, raw),
    lips: resolveLips(resolver, baseNode, raw),
    routes: resolveRoutes(resolver, baseNode, raw),
  };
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
function validateProgramPorts(resolver: Resolver, name: string, { programs = {}, serve = [] }: RawNode): void {
  for (const [i, { port, protocol }] of serve.map(parseServedPort).entries()) {
    const condition = `${protocol === 'tls' ? 'tcp' : protocol}:${port}`;
    const program = Object.keys(programs).find((key) => [programs[key]?.ready].flat().includes(condition));
    if (program !== undefined)
      resolver.reportError(
        ['nodes', name, 'serve', i],
        `${program} listens on port ${port}, so the built-in server cannot; remove the port from serve`,
      );
  }
}

/** Reports a worker count that the node's driver does not support. */
function validateWorkers(resolver: Resolver, name: string, raw: RawNode, driver: DriverName | undefined): void {
  if (raw.workers === undefined) return;
  const path = ['nodes', name, 'workers'];
  const max = driver && drivers[driver].maxWorkers;
  if (driver === undefined)
    resolver.reportError(path, `only a director has workers; "${name}" is a ${raw.kind}`, 'key');
  else if (max === undefined)
    resolver.reportError(path, `driver ${driver} has no workers: the kernel uses every CPU`, 'key');
  else if (raw.workers > max) resolver.reportError(path, `driver ${driver} supports at most ${max} workers in a lab`);
}

/** Returns whether the lab relies on the node detecting carrier loss. */
function needsCarrier(raw: RawLab, node: string): boolean {
  return Object.values(raw.vrrp ?? {}).some(
    (v) =>
      v.priorities[node] !== undefined &&
      (v.sync !== undefined || v.track?.some((t) => t.segment !== undefined) === true),
  );
}

export function parseServedPort(text: string): ServedPort {
  const [port = '', protocol, proxy] = text.split(/[/+]/);
  return {
    port: Number(port),
    protocol: protocol as ServedPort['protocol'],
    ...(proxy && { expectsProxyHeader: true }),
  };
}

function resolvePages(resolver: Resolver, name: string, pages: NonNullable<RawNode['pages']>): readonly Page[] {
  return Object.entries(pages).flatMap(([path, page]) => {
    if (typeof page === 'string') return { path, status: 200, content: page };
    if ('status' in page) return { path, status: page.status, content: page.text ?? '' };
    const content = resolver.readUserFile(page.file, ['nodes', name, 'pages', path, 'file']);
    return content ? { path, status: 200, content } : [];
  });
}

function resolveLips(resolver: Resolver, node: LabNode, raw: RawNode): Lip[] {
  return (raw.lips ?? []).flatMap((text, i): Lip[] => {
    const address = parseAddress(text);
    const path = ['nodes', node.name, 'lips', i];
    if (!address) return [];
    resolver.claimAddress(address, path, `a LIP of director "${node.name}"`);
    validateAssignableAddress(resolver, address, path);
    const link = findSubnetLink(node, address.text);
    if (!link && resolver.isIncomplete('segments')) return [];
    if (!link) {
      resolver.reportError(
        path,
        `LIP ${text} is outside every segment that "${node.name}" is on; real servers cannot reply to it`,
      );
      return [];
    }
    return [{ address: address.text, interface: link.name }];
  });
}

/** Resolves KNI addresses, assigning each to the interface on its subnet. */
function resolveKniAddresses(resolver: Resolver, node: LabNode, raw: RawNode): readonly KniAddress[] {
  if (raw.kni && raw.kind !== 'director')
    resolver.reportError(
      ['nodes', node.name, 'kni'],
      `only a director has KNI devices; "${node.name}" is a ${raw.kind}`,
      'key',
    );
  return (raw.kni ?? []).flatMap((text, i): KniAddress[] => {
    const address = parseAddress(text);
    const path = ['nodes', node.name, 'kni', i];
    if (!address) return [];
    resolver.claimAddress(address, path, `a KNI address of director "${node.name}"`);
    validateAssignableAddress(resolver, address, path);
    if (address.family !== 4) resolver.reportError(path, `${text} is IPv6; only IPv4 KNI addresses are supported`);
    const matches = getLinks(node).flatMap((iface) => {
      const sameSubnet = iface.addresses.find((a) => {
        const subnet = parseSubnet(`${a.address}/${a.prefix}`);
        return subnet && subnetContains(subnet, address);
      });
      return sameSubnet ? [{ address: address.text, prefix: sameSubnet.prefix, interface: iface.name }] : [];
    });
    if (matches.length === 0 && !resolver.isIncomplete('segments'))
      resolver.reportError(path, `KNI address ${text} is not on the subnet of any link of "${node.name}"`);
    return matches.slice(0, 1);
  });
}
