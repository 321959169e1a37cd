import type { Lab } from '../../core/model/lab.ts';
import { findNodeByAddress, getLinks, getNode, getNodeMacs } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { formatEndpoint, parseAddress, parseDestination, subnetContains } from '../../core/net/cidr.ts';
import type { NodeConfig } from '../../nodes/base/node-config.ts';
import type { KernelNetworkScope } from '../../nodes/drivers/driver.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { buildNodeConfig } from '../../nodes/provision/build-node-config.ts';
import { getNetworkStack } from '../../nodes/provision/files.ts';
import type { Cause, Suspect } from './causes.ts';

type NetworkSection = 'links' | 'addresses' | 'routes' | 'neighbours' | 'sysctls' | 'listeners' | 'programs';
type FilterSection = 'iptables' | 'nftables' | 'filters' | 'denyList' | 'rpFilterDrops';

/** A node's state at the time of a failure. */
export interface NodeSnapshot {
  readonly node: string;
  /** The output of the commands in actions/snapshot-nodes.ts. */
  readonly output: Readonly<Record<NetworkSection | FilterSection, string>>;
  /** How its configuration differs from the lab file. */
  readonly differences: readonly Suspect[];
}

/** What is known about a node that a fault has taken down. */
export type OfflineSnapshot = Omit<NodeSnapshot, 'output'>;

type Settings = Iterable<[cause: Cause, text: string, scope?: string | undefined]>;

/** Returns the configuration that the lab would generate for a node without custom files or scripts. */
export function buildReferenceConfig(lab: Lab, { keepalived: _, ...node }: LabNode): NodeConfig {
  const plain = { ...node, manual: false, files: {} };
  return buildNodeConfig({ ...lab, nodes: lab.nodes.map((n) => (n.name === node.name ? plain : n)) }, plain);
}

/** Lists every setting of a node that can cause some kind of failure. */
export function listNodeSuspects(lab: Lab, snapshot: NodeSnapshot): readonly Suspect[] {
  const node = getNode(lab, snapshot.node);
  const reference = buildReferenceConfig(lab, node);
  const stack = getNetworkStack(lab, node);
  const settings = [
    ...(stack.addresses ? [...inspectLinks(node, stack, reference, snapshot), ...inspectSysctls(node, snapshot)] : []),
    ...inspectAddresses(lab, node, reference, snapshot),
    ...inspectFirewall(lab, snapshot),
    ...inspectFilters(node.manual ? [] : reference.tc, snapshot),
  ];
  // `svc stop` sends SIGTERM, which gives exit code 0 or 143.
  for (const [, name, code = '0'] of snapshot.output.programs.matchAll(/^(\S+) (?:stopped|ended (\d+))/gm))
    settings.push(['program', `${name} ${['0', '143'].includes(code) ? 'is stopped' : `exited with code ${code}`}`]);
  return [
    ...snapshot.differences,
    ...settings.map(([cause, text, scope]) => ({ cause, node: node.name, text, scope })),
  ];
}

function isKernelForwarding(node: LabNode): boolean {
  return !node.driver || !getDriver(node).dataPlane;
}

function* inspectLinks(
  node: LabNode,
  stack: KernelNetworkScope,
  reference: NodeConfig,
  { output }: NodeSnapshot,
): Settings {
  const findLink = (name: string) => output.links.split('\n').find((line) => line.split(/: |@/)[1] === name) ?? '';
  const tunnels = reference.ip.flatMap((line) => /^link set (\S+) up/.exec(line)?.[1] ?? []);
  for (const name of [...stack.links.map((link) => link.name), ...tunnels])
    if (!/[<,]UP[,>]/.test(findLink(name))) yield ['link', `${name} is ${findLink(name) ? 'down' : 'missing'}`];
  for (const { name, mtu = 1500 } of node.interfaces) {
    const actual = Number(/ mtu (\d+)/.exec(findLink(name))?.[1]);
    if (actual < mtu) yield ['mtu', `${name} has MTU ${actual} instead of ${mtu}`];
  }
  for (const device of stack.devices ? node.devices : []) {
    const id = /vlan protocol \S+ id (\d+)/.exec(findLink(device.name))?.[1];
    if (device.kind === 'vlan' && id && Number(id) !== device.id)
      yield ['link', `${device.name} has VLAN ID ${id} instead of ${device.id}`];
    for (const name of device.kind === 'bond' || device.kind === 'bridge' ? device.over : [])
      if (!findLink(name).includes(` master ${device.name} `)) yield ['link', `${name} is not part of ${device.name}`];
  }
}

/** Returns the devices on which a node's kernel has an address. */
export function findAddressDevices({ output }: NodeSnapshot, address: string): readonly string[] {
  const rows = output.addresses.split('\n').map((line) => line.split(/[\s/]+/));
  return rows.flatMap(([, device = '', , assigned]) => (assigned === address ? [device] : []));
}

function* inspectAddresses(lab: Lab, node: LabNode, reference: NodeConfig, snapshot: NodeSnapshot): Settings {
  const usesKernelStack = getNetworkStack(lab, node).addresses;
  const listStatic = (n: LabNode) => [...getLinks(n).flatMap((l) => l.addresses), ...n.lips].map((a) => a.address);
  // DPVS keeps its LIPs to itself.
  const own = listStatic(isKernelForwarding(node) ? node : { ...node, lips: [] });
  const expected = [...own, ...reference.ip.flatMap((line) => /^addr \S+ (\S+)\//.exec(line)?.[1] ?? [])];
  const vips = lab.services.map((service) => service.vip);
  for (const address of new Set([...expected, ...vips, ...lab.nodes.flatMap(listStatic)])) {
    const scope = vips.includes(address) ? address : undefined;
    const label = `${scope ? 'VIP' : 'address'} ${address}`;
    const devices = findAddressDevices(snapshot, address);
    if (!expected.includes(address)) {
      // VRRP moves a VIP between directors, but never puts it on lo.
      const device = devices.find((name) => name === 'lo' || !(scope && node.driver && usesKernelStack));
      if (device) yield ['duplicate-address', `${label} is configured on ${device}`, scope];
    } else if (usesKernelStack && devices.length === 0) yield ['address', `the kernel is missing ${label}`, scope];
    else if (scope && !node.driver && node.interfaces.some(({ name }) => devices.includes(name)))
      yield ['duplicate-address', `${label} is configured on ${devices.join(' and ')} instead of only on lo`, scope];
  }
  for (const [, address = '', mac = ''] of snapshot.output.neighbours.matchAll(/^(\S+) .*lladdr (\S+)/gm)) {
    const owner = findNodeByAddress(lab, address);
    if (!owner || !getNodeMacs(owner).includes(mac))
      yield ['neighbour', `a static neighbour entry maps ${address} to ${mac}`];
  }
}

/** Sysctls that cause a failure when they are 0. */
const REQUIRED_SYSCTLS: readonly (readonly [Cause, name: string, scope?: string])[] = [
  ['forwarding', 'net.ipv4.ip_forward', 'IPv4'],
  ['forwarding', 'net.ipv6.conf.all.forwarding', 'IPv6'],

  ['path-mtu', 'net.ipv4.vs.pmtu_disc'],
  ['sloppy-tcp', 'net.ipv4.vs.sloppy_tcp'],
];

function* inspectSysctls(node: LabNode, { output }: NodeSnapshot): Settings {
  const values = new Map(output.sysctls.split('\n').map((line) => line.split(' = ') as [string, string]));
  for (const [cause, name, scope] of REQUIRED_SYSCTLS)
    if (isKernelForwarding(node) && values.get(name) === '0') yield [cause, `${name} is 0`, scope];
  for (const family of [4, 6]) {
    const prefix = `net.ipv${family}.fib_multipath_hash`;
    // Policy 3 hashes the configured fields, of which 0x10 is the source port (ip-sysctl).
    const name = `${prefix}_${values.get(`${prefix}_policy`) === '3' ? 'fields' : 'policy'}`;
    const value = Number(values.get(name));
    if (name.endsWith('fields') ? (value & 0x10) === 0 : value === 0)
      yield ['ecmp-hash', `${name} is ${value}`, `IPv${family}`];
  }
  const listEnabled = (key: string, devices = ['all', ...getLinks(node).map((l) => l.name.replaceAll('.', '/'))]) =>
    devices
      .map((device) => `net.ipv4.conf.${device}.${key}`)
      .filter((name) => Number(values.get(name)) > 0)
      .map((name) => `${name} is ${values.get(name)}`);
  const activeDevices = ['all', ...new Set(output.addresses.match(/(?<=^\d+: )(?!lo )\S+/gm))];
  if (/Filter +[1-9]/.test(output.rpFilterDrops))
    for (const text of listEnabled('rp_filter', activeDevices)) yield ['rp-filter', text, 'IPv4'];
  for (const text of listEnabled('send_redirects')) yield ['redirects', text];
  if (listEnabled('accept_local').length === 0)
    yield ['accept-local', 'accept_local is 0, so replies from its own VIP are dropped as martians', 'IPv4'];
  yield ['arp-ignore', listEnabled('arp_ignore')[0] ?? 'arp_ignore is 0', 'IPv4'];
}

function* inspectFirewall(lab: Lab, { output }: NodeSnapshot): Settings {
  for (const [, rule, target = ''] of output.iptables.matchAll(/^\[[1-9]\d*:\d+\] (.* -j (\w+).*)$/gm)) {
    if (/DROP|REJECT/.test(target)) yield ['firewall', `the iptables rule "${rule}" drops packets`];
    if (/NAT|MASQUERADE/.test(target) && !lab.services.some((s) => s.masquerades))
      yield ['translation', `the iptables rule "${rule}" translates packets`];
  }
  for (const [, chain] of output.iptables.matchAll(/^:(\S+) DROP \[[1-9]/gm))
    yield ['firewall', `the iptables policy "-P ${chain} DROP" drops packets`];
  const ports = lab.services.flatMap((s) => [s, ...s.realServers]).map((s) => s.port);
  ports.push(...lab.nodes.flatMap((node) => node.serve.map((s) => s.port)));
  const customRules = output.nftables.replace(/^table \w+ keepalived \{[\s\S]*?^\}/gm, '');
  for (const [, rule = ''] of customRules.matchAll(/^\s*(.*\b(?:drop|reject)\b.*)$/gm)) {
    // A rule without a counter may never have matched.
    const port = /dport (\d+) /.exec(rule)?.[1];
    if (!rule.includes('packets 0 ') && (!port || ports.includes(Number(port))))
      yield ['firewall', `nftables has the rule "${rule}"`];
  }
  for (const [, client] of output.denyList.matchAll(/:\d+ +(\S+)/g))
    yield ['firewall', `${client} is on the deny list of DPVS`];
}

/** Finds tc filters that drop packets, and differences in those that implement Full-NAT and SNAT. */
function* inspectFilters(referenceCommands: readonly string[], { output }: NodeSnapshot): Settings {
  const summarize = (filter: string) =>
    [/dev \S+ \w+/, /prio \d+/, /ip_proto \w+/, /\bnat( src addr \S+( port \S+)?)?/]
      .flatMap((pattern) => pattern.exec(filter.replace('pref', 'prio'))?.[0] ?? [])
      .join(' ');
  const filters = output.filters.split(/^filter /m).filter((filter) => filter.includes('action'));
  const actual = filters.map(summarize);
  const expected = referenceCommands.filter((line) => line.startsWith('filter')).map(summarize);
  const intendedDrops = referenceCommands.filter((line) => line.includes('action drop')).map(summarize);
  for (const filter of filters.filter((f) => /action drop[\s\S]*dropped [1-9]/.test(f)).map(summarize))
    if (!intendedDrops.includes(filter)) yield ['firewall', `the tc filter "${filter}" drops packets`];
  const extra = actual.filter((f) => f.includes(' nat') && !expected.includes(f));
  // A filter without an address only applies the translation that another one has set up.
  for (const filter of extra.sort((a, b) => Number(a.endsWith(' nat')) - Number(b.endsWith(' nat'))))
    yield ['translation', `the tc filter "${filter}" translates packets differently from the lab file`];
  const missing = expected.filter((filter) => !actual.includes(filter));
  const filter = missing.find((f) => f.includes(' nat')) ?? missing[0];
  if (filter) yield ['translation', `the tc filter "${filter}" is missing`];
}

/** Returns the routes of the local and main tables that match an address, most specific first. */
export function findMatchingRoutes({ output }: NodeSnapshot, destination: string): readonly string[] {
  const address = parseAddress(destination);
  const matches = output.routes.split('\n').flatMap((line) => {
    const subnet = parseDestination(
      line.replace(/^(local|blackhole|unreachable|prohibit) /, '').split(' ')[0] ?? '',
      4,
    );
    if (!subnet || !address || !subnetContains(subnet, address) || / table (?!local)/.test(line)) return [];
    const rank = line.startsWith('local') ? 129 : subnet.prefix;
    return [{ rank, route: line.replace(/ (table|proto|scope|metric) .*/, '').trim() }];
  });
  return matches.sort((a, b) => b.rank - a.rank).map(({ route }) => route);
}

export function isListening({ output }: NodeSnapshot, address: string, port: number): boolean {
  const endpoints = ['*', address.includes(':') ? '::' : '0.0.0.0', address].map((a) => formatEndpoint(a, port));
  return output.listeners.split(/\s+/).some((word) => endpoints.includes(word));
}
