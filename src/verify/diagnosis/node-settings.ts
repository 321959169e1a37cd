import { buildNodeConfig } from '../../cluster/provision/build-node-config.ts';
import { getNetworkStack } from '../../cluster/provision/files.ts';
import { PLACEHOLDER_METRIC } from '../../cluster/provision/static-routes.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findSubnetLink,
  getAddressFamily,
  getLinks,
  getNode,
  getNodeMacs,
  getNodeVrrpInstances,
  getRoutingDomains,
  listVrrpAddresses,
} from '../../core/model/lookup.ts';
import type { HostAddress, LabNode } from '../../core/model/node.ts';
import { parseAddress, parseDestination, subnetContains } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { groupBy } from '../../core/util/lists.ts';
import { type NodeConfig, readFileText } from '../../nodes/base/node-config.ts';
import type { KernelNetworkScope } from '../../programs/drivers/driver.ts';
import { findMachineSupport, getDriver } from '../../programs/drivers/index.ts';
import { getProgram } from '../../programs/index.ts';
import { explainReplacedAlias } from './aliases.ts';
import type { Cause, Suspect } from './causes.ts';
import { inspectFilters, inspectIptables, inspectNftables } from './firewall-settings.ts';
import { correct, type Details, type NodeSnapshot, type Settings } from './node-snapshot.ts';

/** Returns the configuration that the lab would generate for a node without custom files or scripts. */
function buildReferenceConfig(lab: Lab, { keepalived: _, isBlank: __, ...node }: LabNode): NodeConfig {
  const plain = { ...node, manual: false, files: {} };
  return buildNodeConfig({ ...lab, nodes: lab.nodes.map((n) => (n.name === node.name ? plain : n)) }, plain);
}

/**
 * Compares a node's configuration files with those that the lab file would generate.
 * @param outputs What the `generatedFiles.command` of each program has printed, by the program's name.
 */
export function compareConfigFiles(lab: Lab, node: LabNode, outputs: Readonly<Record<string, string>>): Suspect[] {
  if (node.isBlank || node.tableManager) return [];
  const comparison = { lab, node, generate: (one: LabNode) => buildReferenceConfig(lab, one).files };
  return Object.entries(outputs)
    .filter(([, output]) => output !== '')
    .flatMap(([program, output]) => getProgram(program).generatedFiles?.compare(output, comparison) ?? [])
    .map((difference) => ({ ...difference, node: node.name }));
}

/** Finds the services on whose port the directors' proxies were seen to behave differently. */
export function compareListeners(lab: Lab): readonly Suspect[] {
  const proxies = (lab.proxyObservations ?? []).filter(({ node }) => getNode(lab, node).kind === 'director');
  return (lab.blackBoxServices ?? []).flatMap(({ name, port }) => {
    const behaviours = [...groupBy(proxies, ({ node }) => node)].map(([node, own]) => {
      const listeners = own.flatMap((proxy) => proxy.listeners).filter((listener) => listener.port === port);
      const routes = listeners.flatMap((listener) => listener.routes);
      const transport = routes.some(({ usesTls }) => usesTls) ? 'TLS' : 'plain text';
      const header = routes.some(({ sendsProxyHeader }) => sendsProxyHeader) ? ' after a PROXY header' : '';
      return { node, text: listeners.length > 0 ? `expects ${transport}${header}` : 'does not listen' };
    });
    if (new Set(behaviours.map(({ text }) => text)).size < 2) return [];
    const text = `the proxies differ on port ${port}: ${behaviours.map((one) => `${one.node} ${one.text}`).join('; ')}`;
    return behaviours.map(({ node }): Suspect => ({ cause: 'other-listener', node, text, scope: name }));
  });
}

/** Lists every setting of a node that differs from what would work there, with a correction where one is known. */
export function listNodeSuspects(lab: Lab, snapshot: NodeSnapshot): readonly Suspect[] {
  const node = getNode(lab, snapshot.node);
  const reference = buildReferenceConfig(lab, node);
  const stack = getNetworkStack(lab, node);
  const inspectKernel = () => [
    ...inspectLinks(node, stack, reference, snapshot),
    ...(stack.devices ? inspectDevices(node, snapshot) : []),
    ...inspectVrfs(snapshot),
    ...inspectQdiscs(snapshot),
    ...inspectSysctls(lab, node, reference, snapshot),
    ...inspectRoutes(lab, node, reference, snapshot),
  ];
  // The model's addresses and routes of such a node are mostly those of its data plane.
  const hasTypedDataPlane = findMachineSupport(node) !== undefined;
  const settings = [
    ...(stack.addresses && !hasTypedDataPlane ? inspectKernel() : []),
    ...(hasTypedDataPlane ? [] : inspectAddresses(lab, node, reference, snapshot)),
    ...inspectNeighbours(lab, snapshot),
    ...inspectIptables(lab, snapshot),
    ...inspectNftables(lab, snapshot),
    ...inspectFilters(node.manual ? (stack.interfaceSetup?.tc ?? []) : reference.tc, snapshot),
    ...inspectPrograms(lab, node, snapshot),
  ];
  return [
    ...snapshot.differences,
    ...settings.map(([cause, text, details]) => ({ cause, node: node.name, text, ...details })),
  ];
}

/** A lab that is derived from the user's files has no lab file with which a route or an address could disagree. */
function describeExtraSetting({ sourceMap }: Lab): string {
  return sourceMap ? 'may divert packets' : 'is not in the lab file';
}

function isKernelForwarding(node: LabNode): boolean {
  return !node.driver || !getDriver(node).dataPlane;
}

function* inspectPrograms(lab: Lab, node: LabNode, { output }: NodeSnapshot): Settings {
  const words = output.addresses.split(/[\s/"]+/);
  const isMaster = listVrrpAddresses(lab).some((address) => words.includes(address));
  // A backup whose tracker needs the stopped program can never take over.
  const hasTracker = getNodeVrrpInstances(lab, node).some(({ trackerDelayMs }) => trackerDelayMs !== undefined);
  const isOptional = (name = '') =>
    !isMaster && !hasTracker && node.programs?.some((one) => one.name === name && (one.followsMaster || one.isStandIn));
  // A stand-in without a port does nothing, so only a tracker can miss it. A notify script may stop it on purpose.
  const isIdle = (name = '') =>
    !hasTracker &&
    node.programs?.some(
      (one) => one.name === name && one.isStandIn && one.ready.every((path) => path.endsWith('.pid')),
    );
  // `svc stop` sends SIGTERM, which gives exit code 0 or 143.
  for (const [, name, code = '0'] of output.programs.matchAll(/^(\S+) (?:stopped|ended (\d+))/gm)) {
    if (isOptional(name) || isIdle(name)) continue;
    yield [
      'program',
      `${name} ${['0', '143'].includes(code) ? 'is stopped' : `exited with code ${code}`}`,
      correct(`start ${name}`, `timeout 2 svc start ${name}`, `svc stop ${name}`, 'stop', name ?? ''),
    ];
  }
}

/** Returns the line of `ip link` for an interface, or an empty text. */
export function findLinkLine({ output }: NodeSnapshot, name: string): string {
  return output.links.split('\n').find((line) => line.split(/: |@/)[1] === name) ?? '';
}

function* inspectLinks(
  node: LabNode,
  stack: KernelNetworkScope,
  reference: NodeConfig,
  snapshot: NodeSnapshot,
): Settings {
  const findLink = (name: string) => findLinkLine(snapshot, name);
  const setLink = (name: string, value: string, old: string, ...keywords: readonly string[]) =>
    correct(`set ${name} ${value}`, `ip link set ${name} ${value}`, `ip link set ${name} ${old}`, name, ...keywords);
  const tunnels = reference.ip.flatMap((line) => /^link set (\S+) up/.exec(line)?.[1] ?? []);
  for (const name of [...stack.links.map((link) => link.name), ...tunnels])
    if (!findLink(name)) yield ['link', `${name} is missing`];
    else if (!/[<,]UP[,>]/.test(findLink(name))) yield ['link', `${name} is down`, setLink(name, 'up', 'down', 'down')];
  for (const { name, mtu = 1500 } of node.interfaces) {
    const actual = Number(/ mtu (\d+)/.exec(findLink(name))?.[1]);
    if (actual < mtu)
      yield ['mtu', `${name} has MTU ${actual} instead of ${mtu}`, setLink(name, `mtu ${mtu}`, `mtu ${actual}`, 'mtu')];
    if (findLink(name).includes('NOARP') && isKernelForwarding(node))
      yield ['link', `ARP is turned off on ${name}`, setLink(name, 'arp on', 'arp off', 'arp')];
  }
}

function* inspectDevices({ devices }: LabNode, snapshot: NodeSnapshot): Settings {
  for (const device of devices) {
    const id = /vlan protocol \S+ id (\d+)/.exec(findLinkLine(snapshot, device.name))?.[1];
    if (device.kind === 'vlan' && id && Number(id) !== device.id)
      yield ['link', `${device.name} has VLAN ID ${id} instead of ${device.id}`];
    if (device.kind !== 'bond' && device.kind !== 'bridge') continue;
    for (const name of device.over)
      if (!findLinkLine(snapshot, name).includes(` master ${device.name} `))
        yield ['link', `${name} is not part of ${device.name}`];
  }
}

function* inspectVrfs({ output }: NodeSnapshot): Settings {
  const members = [...output.links.matchAll(/^\d+: ([^:@]+).* master (\S+) .* vrf_slave /gm)];
  for (const [vrf = '', own] of groupBy(members, ([, , master]) => master)) {
    const names = own.map(([, name = '']) => name);
    const set = (value: string) => names.map((name) => `ip link set ${name} ${value}`).join('; ');
    const description = `take ${formatList(names)} out of the VRF`;
    const details = correct(description, set('nomaster'), set(`master ${vrf}`), 'master', vrf);
    yield ['vrf', `the VRF ${vrf} has ${formatList(names)}, whose routes are therefore not in the main table`, details];
  }
}

function* inspectQdiscs({ output }: NodeSnapshot): Settings {
  const netem = /^qdisc netem \S+ dev (\S+) root .*?(limit .*?)( seed .*)?$/gm;
  for (const [, name, options] of output.qdiscs.matchAll(netem)) {
    const [apply, undo] = [`tc qdisc del dev ${name} root`, `tc qdisc add dev ${name} root netem ${options}`];
    const details = correct(`delete the qdisc of ${name}`, apply, undo, 'netem');
    yield ['firewall', `${name} has the qdisc "netem ${options}"`, details];
  }
}

type AddressRow = HostAddress & { readonly device: string };

/** Returns the addresses of a node's kernel. */
export function listAddresses({ output }: NodeSnapshot): readonly AddressRow[] {
  const rows = output.addresses.split('\n').map((line) => line.split(/[\s/]+/));
  return rows.map(([, device = '', , address = '', prefix]) => ({ device, address, prefix: Number(prefix) }));
}

function* inspectAddresses(lab: Lab, node: LabNode, reference: NodeConfig, snapshot: NodeSnapshot): Settings {
  const usesKernelStack = getNetworkStack(lab, node).addresses;
  const listStatic = (n: LabNode) => [...getLinks(n).flatMap((l) => l.addresses), ...n.lips].map((a) => a.address);
  const expected = [
    ...getLinks(node).flatMap(({ name, addresses }) => addresses.map((one) => ({ ...one, device: name }))),
    ...reference.ip.flatMap((line) => {
      const [, address, prefix, device = ''] = /^addr \S+ (\S+)\/(\d+) .*?dev (\S+)/.exec(line) ?? [];
      return address ? { address, prefix: Number(prefix), device } : [];
    }),
  ];
  const vips = lab.services.map((service) => service.vip);
  const known = new Set([...expected.map((row) => row.address), ...vips, ...lab.nodes.flatMap(listStatic)]);
  const configured = listAddresses(snapshot);
  for (const address of known) {
    const scope = vips.includes(address) ? address : undefined;
    const label = `${scope ? 'VIP' : 'address'} ${address}`;
    const rows = configured.filter((row) => row.address === address);
    const wanted = expected.find((row) => row.address === address);
    if (!wanted) {
      // VRRP moves a VIP between directors, but never puts it on lo.
      const extra = rows.find(
        ({ device }) => device === 'lo' || !(scope && node.driver && (usesKernelStack || node.kernelVips)),
      );
      if (extra)
        yield ['duplicate-address', `${label} is configured on ${extra.device}`, { scope, ...correctByRemoval(extra) }];
    } else if (rows.length > 0) yield* compareAddress(node, { label, scope, wanted, rows });
    else if (usesKernelStack) {
      const present = configured.map((row) => row.address);
      const replaced = explainReplacedAlias(lab, node, address, present);
      const description = replaced?.advice ?? `add ${address}/${wanted.prefix} to ${wanted.device}`;
      // A script that was copied from another cluster still has its VIP.
      const isForeignVip = (row: AddressRow) =>
        row.device === wanted.device &&
        row.prefix === wanted.prefix &&
        row.address !== '::1' &&
        !known.has(row.address);
      const other = scope ? configured.find(isForeignVip) : undefined;
      const keywords = other ? [other.address] : ['addr del', address];
      const details = correct(description, formatAddAddress(wanted), formatRemoveAddress(wanted), ...keywords);
      const remark = other ? `, and ${other.device} has ${other.address} instead` : '';
      const text = replaced?.text ?? `the kernel is missing ${label}${remark}`;
      const assignment = other && { name: 'address', value: other.address };
      yield ['address', text, { scope, assignment, ...details, ...(replaced && { source: replaced.source }) }];
    }
  }
  // The subnet of a stray address, such as that of a Docker bridge, attracts packets for others.
  for (const row of node.driver ? [] : configured) {
    const text = `${row.device} has the address ${row.address}/${row.prefix}, which ${describeExtraSetting(lab)}`;
    if (row.prefix < 32 && !/:|^127\./.test(row.address) && !known.has(row.address))
      yield ['stray-address', text, correctByRemoval(row)];
  }
}

/** An address that a node should have, and the rows in which it has it. `scope` is set for a VIP. */
interface ConfiguredAddress {
  readonly label: string;
  readonly scope: string | undefined;
  readonly wanted: AddressRow;
  readonly rows: readonly AddressRow[];
}

/** Finds a wrong prefix, and a real server's VIP on another device than lo. */
function* compareAddress(node: LabNode, { label, scope, wanted, rows }: ConfiguredAddress): Settings {
  const isOnInterface = ({ device }: AddressRow) => node.interfaces.some(({ name }) => name === device);
  const belongsOnLoopback = scope && !node.driver;
  const [actual] = rows;
  if (actual && rows.every((row) => formatAddress(row) !== formatAddress(wanted))) {
    // The address exists throughout, so that the routes which depend on it remain.
    const apply = `${formatAddAddress(wanted)} && ${formatRemoveAddress(actual)}`;
    const undo = `${formatAddAddress(actual)} && ${formatRemoveAddress(wanted)}`;
    const details = {
      scope,
      assignment: { name: 'address', value: actual.address },
      ...correct(`change the address to ${formatAddress(wanted)}`, apply, undo, wanted.address),
    };
    if (belongsOnLoopback && isOnInterface(actual))
      yield ['duplicate-address', `${label} is configured on ${actual.device} instead of only on lo`, details];
    else if (actual.prefix !== wanted.prefix && !(scope && node.driver))
      yield ['prefix', `${label} has the prefix /${actual.prefix} instead of /${wanted.prefix}`, details];
  } else if (belongsOnLoopback) {
    const extra = rows.find(isOnInterface);
    const text = `${label} is configured on ${rows.map(({ device }) => device).join(' and ')} instead of only on lo`;
    // The line that puts the address on lo is right, so the address alone does not identify the wrong one.
    if (extra) yield ['duplicate-address', text, { scope, ...correctByRemoval(extra), assignment: undefined }];
  }
}

function formatAddress({ address, prefix, device }: AddressRow): string {
  return `${address}/${prefix} dev ${device}`;
}

function formatAddAddress(row: AddressRow): string {
  return `ip addr add ${formatAddress(row)}${row.address.includes(':') ? ' nodad' : ''}`;
}

function formatRemoveAddress(row: AddressRow): string {
  return `ip addr del ${formatAddress(row)}`;
}

function correctByRemoval(row: AddressRow): Details {
  const description = `remove ${row.address} from ${row.device}`;
  const details = correct(description, formatRemoveAddress(row), formatAddAddress(row), row.address);
  return { ...details, assignment: { name: 'address', value: row.address } };
}

/** zebra gives this address to the peer on every unnumbered link. */
const UNNUMBERED_GATEWAY = '169.254.0.1';

export const STATIC_NEIGHBOUR = 'a static neighbour entry';

function* inspectNeighbours(lab: Lab, { output }: NodeSnapshot): Settings {
  for (const [, address = '', device, mac = ''] of output.neighbours.matchAll(/^(\S+) dev (\S+) lladdr (\S+)/gm)) {
    const owner = findNodeByAddress(lab, address);
    if (address === UNNUMBERED_GATEWAY || (owner && getNodeMacs(owner).includes(mac))) continue;
    const undo = `ip neigh replace ${address} dev ${device} lladdr ${mac} nud permanent`;
    const details = correct('delete that entry', `ip neigh del ${address} dev ${device}`, undo, address, mac);
    yield ['neighbour', `${STATIC_NEIGHBOUR} maps ${address} to ${mac}`, details];
  }
}

/** Marks the routes that corrections add. No routing daemon uses it (/etc/iproute2/rt_protos). */
export const CORRECTION_PROTOCOL = 251;

export function formatAddRoute(route: string): string {
  return `ip route add ${route} proto ${CORRECTION_PROTOCOL}`;
}

/** Finds static routes and rules that the lab file does not have, and routes of the lab file that are missing. */
function* inspectRoutes(lab: Lab, node: LabNode, reference: NodeConfig, { output }: NodeSnapshot): Settings {
  const toSubnet = (text: string, line: string) => formatDestination(text, line.includes('::') ? 6 : 4);
  const actual = output.routes.split('\n').flatMap((line) => {
    const route = line.replace(/ ?(\b(scope|pref|linkdown)\b|\\).*/, '').trim();
    const to = getRouteDestination(route);
    // Routes of the kernel and of daemons have another protocol.
    return to && !/ (table|proto(?! static)) /.test(line) ? { to: toSubnet(to, line), route, line } : [];
  });
  const wanted = node.routes.flatMap(({ to, via, bfd }) => (bfd ? [] : { to: toSubnet(to, via ?? ''), via }));
  const generated = reference.ip.filter((line) => line.startsWith('route ')).flatMap((line) => line.split(' '));
  const mayHaveVirtualRoutes = /_routes|include|notify/.test(readFileText(node.keepalived));
  for (const { to, route, line } of actual) {
    const own = wanted.find((one) => one.to === to);
    const gateway = / via (\S+)/.exec(route)?.[1];
    const assignment = gateway === undefined ? undefined : { name: 'gateway', value: gateway };
    // The gateways of a multipath route follow on further lines.
    if (own?.via && !line.includes(` via ${own.via} `)) {
      const replacement = `${to} via ${own.via}`;
      const apply = `ip route del ${route}; ${formatAddRoute(replacement)}`;
      const details = correct(`change the route to ${replacement}`, apply, '', 'route', route.split(' ')[2] ?? '');
      const origin = lab.sourceMap ? '' : ' of the lab file';
      yield ['route', `the route "${route}" replaces ${replacement}${origin}`, { ...details, assignment }];
    } else if (!own && !generated.some((word) => toSubnet(word, word) === to) && !mayHaveVirtualRoutes) {
      const destination = to.replace(/\/(32|128)$/, '');
      const details = correct('delete that route', `ip route del ${route}`, '', 'route', destination);
      yield ['route', `the route "${route}" ${describeExtraSetting(lab)}`, { ...details, assignment }];
    }
  }
  for (const { to, via } of wanted.filter((one) => one.via && !actual.some((route) => route.to === one.to))) {
    const route = `${to} via ${via}`;
    const details = correct('add that route', formatAddRoute(route), '', 'route', 'del');
    yield ['route', `the route ${route} is missing`, details];
  }
  if (reference.ip.some((line) => line.startsWith('rule '))) return;
  for (const [, priority, rule] of output.rules.matchAll(/^(?!0:|3276[67]:)(\d+):\s+(.*\S)/gm)) {
    const undo = `ip rule add pref ${priority} ${rule}`;
    const deletion = correct(`delete the routing rule "${rule}"`, `ip rule del pref ${priority}`, undo, 'ip rule');
    // A machine has its rules for a reason, so the error is more likely in the table that one selects.
    const details = node.isBlank ? {} : deletion;
    yield ['route', `the routing rule "${rule}" ${describeExtraSetting(lab)}`, details];
  }
}

/** The kind of failure that a sysctl causes, by the last part of its name. */
const SYSCTL_CAUSES: Readonly<Record<string, Cause>> = {
  ip_forward: 'forwarding',
  forwarding: 'forwarding',
  rp_filter: 'rp-filter',
  accept_local: 'accept-local',
  send_redirects: 'redirects',
  arp_ignore: 'arp-ignore',
  arp_announce: 'arp-announce',
  conntrack: 'translation',
  pmtu_disc: 'path-mtu',
  sloppy_tcp: 'sloppy-tcp',
  schedule_icmp: 'icmp-scheduling',
};

/** Such a director replies to ARP for that address as a backup too, unless arp_ignore is set (ip-sysctl.rst). */
function hasVrrpAddressOnLoopback(lab: Lab, node: LabNode, snapshot: NodeSnapshot): boolean {
  const resolved = listVrrpAddresses(lab).filter((vip) => getAddressFamily(vip) === 4 && findSubnetLink(node, vip));
  const isOnLoopback = ({ device, address }: AddressRow) => device === 'lo' && resolved.includes(address);
  return node.kind === 'director' && listAddresses(snapshot).some(isOnLoopback);
}

/** Returns the values with which a node works: those that the lab would set, and the kernel's defaults for the others. */
function getWorkingSysctls(lab: Lab, node: LabNode, reference: NodeConfig, snapshot: NodeSnapshot) {
  const { output } = snapshot;
  const devices = ['all', ...getLinks(node).map((l) => l.name.replaceAll('.', '/')), 'tunl0'];
  const perDevice = (key: string, value: string) => devices.map((device) => [`net.ipv4.conf.${device}.${key}`, value]);
  const isRouter = node.kind === 'switch' || (node.kind === 'director' && isKernelForwarding(node));
  // Forwarding on any other node would only make a wrong route through it work.
  const forwards = isRouter && [reference, node].some(({ sysctls }) => sysctls['net.ipv4.ip_forward'] === '1');
  // keepalived then restricts ARP on the parent interface itself (vrrp_if_config.c).
  const usesVmac = getNodeVrrpInstances(lab, node).some(({ vmac }) => vmac);
  const answersForAllAddresses = !usesVmac && !/arp_ignore = [1-9]/.test(output.sysctls);
  const mustHideVip = answersForAllAddresses && hasVrrpAddressOnLoopback(lab, node, snapshot);
  const isEcmpMember = getRoutingDomains(lab).some(({ members }) => members.includes(node.name));
  const hasGlobalForwarding = /ip_forward = 1/.test(output.sysctls);
  return new Map(
    [
      ...perDevice('send_redirects', '0').filter(() => isRouter),
      ...perDevice('arp_filter', '0').filter(() => !usesVmac),
      ...perDevice('arp_ignore', '0').filter(
        () => !usesVmac && !Object.keys(reference.sysctls).some((n) => n.endsWith('arp_ignore')),
      ),
      ...(mustHideVip ? [['net.ipv4.conf.all.arp_ignore', '1']] : []),
      ...(/Filter +[1-9]/.test(output.rpFilterDrops) ? perDevice('rp_filter', '0') : []),
      ...(forwards ? ['net.ipv4.ip_forward', 'net.ipv6.conf.all.forwarding'].map((name) => [name, '1']) : []),
      // Without it, IPVS hides its connections from the netfilter rule that masquerades them (ipvs-sysctl).
      ...(node.driver && lab.services.some((s) => s.masquerades) ? [['net.ipv4.vs.conntrack', '1']] : []),
      ...(forwards && hasGlobalForwarding ? perDevice('forwarding', '1') : []),
      ...(isEcmpMember ? ['sloppy_tcp', 'schedule_icmp'].map((key) => [`net.ipv4.vs.${key}`, '1']) : []),
      ['net.ipv4.vs.pmtu_disc', '1'],
      ['net.ipv4.vs.backup_only', '0'],
      // No ARP runs on lo, so its own ARP settings have no effect.
      ...Object.entries(reference.sysctls).filter(([name]) => !/rp_filter$|\.lo\.arp_/.test(name)),
    ].map(([name = '', value = '']) => [name, value]),
  );
}

function* inspectSysctls(lab: Lab, node: LabNode, reference: NodeConfig, snapshot: NodeSnapshot): Settings {
  const values = new Map(snapshot.output.sysctls.split('\n').map((line) => line.split(' = ') as [string, string]));
  for (const [name, wanted] of getWorkingSysctls(lab, node, reference, snapshot)) {
    const value = values.get(name);
    if (value === undefined || value === wanted || name.includes('fib_multipath')) continue;
    const key = name.slice(name.lastIndexOf('.') + 1);
    const set = (to: string) => `sysctl -qw ${name}=${to}`;
    const details = correct(`set ${name}=${wanted}`, set(wanted), set(value), key, value);
    const scope = /\.(conf|ip_forward)/.test(name) && key !== 'send_redirects' ? `IPv${name.charAt(7)}` : undefined;
    const claimsVip = /^arp_(ignore|announce)$/.test(key) && value === '0';
    const hint = claimsVip && { hint: `set it to ${wanted}, so that ARP does not lead to this node for a VIP` };
    yield [
      SYSCTL_CAUSES[key] ?? 'sysctl',
      `${name} is ${value}`,
      { scope, assignment: { name, value }, ...hint, ...details },
    ];
  }
  for (const family of [4, 6]) {
    const prefix = `net.ipv${family}.fib_multipath_hash`;
    // Policy 3 hashes the configured fields, of which 0x10 is the source port (ip-sysctl).
    const name = `${prefix}_${values.get(`${prefix}_policy`) === '3' ? 'fields' : 'policy'}`;
    const value = Number(values.get(name));
    if (name.endsWith('fields') ? (value & 0x10) === 0 : value === 0)
      yield ['ecmp-hash', `${name} is ${value}`, { scope: `IPv${family}` }];
  }
  const isUnset = (key: string) => ![...values].some(([name, value]) => name.endsWith(key) && Number(value) > 0);
  if (isUnset('accept_local'))
    yield ['accept-local', 'accept_local is 0, so replies from its own VIP are dropped as martians', { scope: 'IPv4' }];
}

/** Lists the sysctls that the user sets on a node, other than those whose working value is known. */
export function listOwnSysctls({ sysctls, setup }: LabNode): readonly string[] {
  const names = [...Object.keys(sysctls), ...(readFileText(setup).match(/\bnet[./][\w./-]+/g) ?? [])];
  return [...new Set(names.map((name) => name.replaceAll('/', '.')))].filter(
    (name) => /^[\w.-]+$/.test(name) && !SYSCTL_CAUSES[name.replace(/.*\./, '')],
  );
}

/** Compares those sysctls with a node on which the user has not set them. If no such node has one, it is taken for a switch. */
export function compareOwnSysctls(lab: Lab, node: string, snapshots: readonly NodeSnapshot[]): readonly Suspect[] {
  return listOwnSysctls(getNode(lab, node)).flatMap((name): Suspect | [] => {
    const read = (matches: (other: string) => boolean) =>
      snapshots
        .flatMap((s) => (matches(s.node) ? s.output.sysctls.split('\n') : []))
        .find((line) => line.startsWith(`${name} = `))
        ?.slice(name.length + 3)
        .replaceAll(/[^\w,-]/g, ' ');
    const value = read((other) => other === node);
    const usual = read((other) => !listOwnSysctls(getNode(lab, other)).includes(name)) ?? (value === '0' ? '1' : '0');
    if (value === undefined || value === usual) return [];
    const set = (to: string) => `sysctl -qw '${name}=${to}'`;
    const details = correct(`set ${name}=${usual}`, set(usual), set(value), name.replace(/.*\./, ''));
    return {
      cause: 'own-sysctl',
      node,
      text: `${name} is ${value}`,
      mayBeNeeded: true,
      assignment: { name, value },
      ...details,
    };
  });
}

function getRouteDestination(line: string): string {
  return line.replace(/^(local|blackhole|unreachable|prohibit) /, '').replace(/ .*/, '');
}

/** Returns the destination of a route as ADDRESS/PREFIX, or the text itself if it is none. */
function formatDestination(text: string, family: 4 | 6): string {
  const subnet = parseDestination(text, family);
  return subnet ? `${subnet.address.text}/${subnet.prefix}` : text;
}

/** Drops the attributes of a route that do not say where it leads, or which daemon has added it. */
function shortenRoute(line: string): string {
  return line
    .replaceAll(/ (table local|proto (kernel|static)|(scope|metric|src|pref|nhid|weight) \S+)/g, '')
    .replaceAll(/[\s\\]+/g, ' ')
    .trim();
}

/** Returns the route that a node takes to an address, or an empty text. The kernel names only a route that works. */
export function lookUpRoute({ output, lookups }: NodeSnapshot, destination: string, source?: string): string {
  const chosen = lookups?.[`${destination} from ${source}`] || lookups?.[destination];
  if (chosen && !chosen.includes(` metric ${PLACEHOLDER_METRIC}`)) return shortenRoute(chosen);
  const address = parseAddress(destination);
  const matches = output.routes.split('\n').flatMap((line) => {
    const subnet = parseDestination(getRouteDestination(line), 4);
    if (!subnet || !address || !subnetContains(subnet, address) || / table (?!local)/.test(line)) return [];
    if (line.includes(` metric ${PLACEHOLDER_METRIC}`)) return [];
    const rank = line.startsWith('local') ? 129 : subnet.prefix;
    return [{ rank, route: shortenRoute(line) }];
  });
  return matches.sort((a, b) => b.rank - a.rank)[0]?.route ?? '';
}
