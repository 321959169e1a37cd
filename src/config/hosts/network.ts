// The interfaces of a machine, from the files of ifupdown, systemd-networkd, netplan, NetworkManager, dhcpcd, netifrc or ifcfg.

import { posix } from 'node:path';
import { parse } from 'yaml';
import {
  type Address,
  describeSpecialAddress,
  formatNetmask,
  getHostPrefix,
  parseAddress,
  type Subnet,
} from '../../core/net/cidr.ts';
import { listGroups, uniqueBy } from '../../core/util/lists.ts';
import { attempt } from '../../core/util/safe-read.ts';
import { stripDeviceAlias } from '../../programs/common/statements.ts';
import { selectFiles } from '../../programs/common/syntax.ts';
import { guessSubnet } from '../import/subnets.ts';
import { getValueAt, listKeys } from '../load.ts';
import {
  findHostFile,
  type HostFile,
  type HostFolder,
  listLines,
  listRawValues,
  listSections,
  listValues,
  selectHostFiles,
} from './folder.ts';

const NETPLAN_FILE = /^\/etc\/netplan\/[^/]+\.yaml$/;
/** Does not match the `dev` of a file that selects its device by a pattern or a MAC address. */
export const DEVICE_NAME = /^[A-Za-z][\w.-]{0,14}$/;
/** The usual names of NICs and their bonds (systemd.net-naming-scheme(7)). */
export const NIC_NAME = /^(eth|en[ops]|em|bond)\d/;

export interface HostRoute {
  readonly to: string;
  readonly via: Address;
}

/** A device can have several interfaces, one for each alias or address family. */
export interface HostInterface {
  readonly file: HostFile;
  readonly dev: string;
  readonly addresses: readonly Subnet[];
  /** The other end of a point-to-point address, which routes may use as their gateway. */
  readonly peer?: Address | undefined;
  readonly routes: readonly HostRoute[];
  readonly mtu: string | undefined;
  /** Only where a setting states it. See `findVlanId`. */
  readonly vlanId: string | undefined;
  /** The device that carries this VLAN, where a setting states it. */
  readonly vlanParent: string | undefined;
  /** Whether it stays down at boot. */
  readonly isDisabled?: boolean;
  /** Whether DHCP gives it an IPv4 address and routes, which no file has. */
  readonly usesDhcp?: boolean;
  /** Set if a file gives it the type `dummy`. */
  readonly isDummy?: boolean;
  readonly hooks?: InterfaceHooks;
}

/** The shell commands that ifup(8) runs before and after an interface comes up. */
interface InterfaceHooks {
  readonly before: readonly string[];
  readonly after: readonly string[];
  /** Such as `:0`, or empty. */
  readonly alias: string;
  /** Their environment, apart from IFACE and PHASE. */
  readonly variables: Readonly<Record<string, string>>;
}

/** Parses `ADDRESS[/PREFIX]`. `mask` is a netmask or a prefix length. */
export function parseAssignment(text: string, mask?: string): readonly Subnet[] {
  const [host = '', length = mask] = text
    .split(/[\s,;]/, 1)
    .join()
    .split('/');
  const address = parseAddress(host);
  if (!address) return [];
  const bits = parseAddress(length ?? '')
    ?.value.toString(2)
    .replaceAll('0', '').length;
  return [{ address, prefix: bits ?? (Number.parseInt(length ?? '', 10) || guessSubnet(address).prefix) }];
}

export function parseRoute(gateway: string | undefined, to = 'default'): readonly HostRoute[] {
  const via = parseAddress(gateway ?? '');
  return via ? [{ to: to.endsWith('/0') ? 'default' : to, via }] : [];
}

/** A part of a file between two `source` lines, without comments and continuation lines. */
interface IfupdownSection {
  readonly file: HostFile;
  readonly text: string;
}

/** Returns the text in the order in which ifup reads it. Without a main file, the machine has Debian's. */
function listIfupdownSections(host: HostFolder): readonly IfupdownSection[] {
  const byTarget = Object.fromEntries(host.files.map((file) => [file.target, file]));
  const visited = new Set<HostFile>();
  const readSource = (line: string, folder: string): readonly IfupdownSection[] => {
    const [, isFolder, path = ''] = /^source(-directory)?\s+(\S+)/.exec(line) ?? [];
    const matches = selectFiles(byTarget, posix.resolve(folder, path, isFolder ? '*' : ''));
    return matches.filter(([target]) => !isFolder || /\/[\w-]+$/.test(target)).flatMap(([, file]) => readFile(file));
  };
  const readFile = (file: HostFile): readonly IfupdownSection[] => {
    if (visited.has(file)) return [];
    visited.add(file);
    // ifup continues no comment, and puts no space between the lines that it joins.
    const code = listLines(file.text.replaceAll(/^[ \t]*#.*|\\\r?\n/gm, '')).join('\n');
    // The odd parts are the `source` lines.
    const parts = code.split(/^(source(?:-directory)?[ \t].*)/m);
    return parts.flatMap((text, i) => (i % 2 === 1 ? readSource(text, posix.dirname(file.target)) : { file, text }));
  };
  const main = findHostFile(host, '/etc/network/interfaces');
  return main ? readFile(main) : readSource('source interfaces.d/*', '/etc/network');
}

/** Returns an IF_ variable for each option of a stanza but its commands (interfaces(5), Environment variables). */
function readOptionVariables(stanza: string, addresses: readonly Subnet[]): Readonly<Record<string, string>> {
  const variables: Record<string, string> = {};
  for (const [, option = '', value = ''] of stanza.matchAll(/^([\w-]+)[ \t]+(.*)/gm)) {
    if (/^(iface|auto|allow-.*|source.*|(pre-|post-)?(up|down))$/.test(option)) continue;
    const name = `IF_${option.toUpperCase().replaceAll('-', '_')}`;
    variables[name] = name in variables ? `${variables[name]}\n${value}` : value;
  }
  const [subnet] = addresses;
  if (!subnet) return variables;
  const { address, prefix } = subnet;
  const netmask = address.family === 4 ? formatNetmask(prefix, 4) : String(prefix);
  return { ...variables, IF_ADDRESS: address.text, IF_NETMASK: netmask };
}

function createsDummy(command: string, dev: string): boolean {
  const words = command.split(/[\s"{}$]+/);
  return /\btype +dummy\b/.test(command) && (words.includes(dev) || words.includes('IFACE'));
}

/** See interfaces(5). */
function readIfupdown(host: HostFolder): readonly HostInterface[] {
  const sections = listIfupdownSections(host);
  const readOptions = (text: string, key: string) =>
    listRawValues(text.replaceAll(/^([ \t]*[\w-]+)[ \t]+/gm, '$1='), key);
  const automatic = sections
    .flatMap(({ text }) => readOptions(text, 'auto|allow-auto|allow-hotplug'))
    .flatMap((names) => names.split(/\s+/));
  const interfaces = sections.flatMap(({ file, text }) =>
    text.split(/^(?=iface\s)/m).flatMap((stanza) => {
      const read = (key: string) => readOptions(stanza, key);
      const [name = '', family = '', method = ''] = read('iface').join().split(/\s+/);
      if (name === '') return [];
      const assignments = method === 'static' ? read('address') : [];
      const addresses = assignments.flatMap((text) => parseAssignment(text, read('netmask')[0]));
      const dev = stripDeviceAlias(name);
      const variables = { LOGICAL: name, ADDRFAM: family, METHOD: method, MODE: 'start', VERBOSITY: '0' };
      return {
        file,
        dev,
        addresses,
        peer: parseAddress(read('pointopoint')[0] ?? ''),
        routes: parseRoute(read('gateway')[0]),
        mtu: read('mtu')[0],
        vlanId: read('vlan-id')[0],
        vlanParent: read('vlan[-_]raw[-_]device')[0],
        isDummy: read('link-type').includes('dummy') || read('pre-up').some((command) => createsDummy(command, dev)),
        usesDhcp: family === 'inet' && method === 'dhcp',
        isDisabled: name !== 'lo' && !automatic.includes(name),
        hooks: {
          before: read('pre-up'),
          after: read('up|post-up'),
          alias: name.slice(dev.length),
          variables: { ...variables, ...readOptionVariables(stanza, addresses) },
        },
      };
    }),
  );
  // `ifup -a` follows the order of the `auto` lines, after the loopback interface.
  const getPosition = ({ dev, hooks }: (typeof interfaces)[number]) => automatic.indexOf(dev + hooks.alias);
  return interfaces.toSorted((a, b) => getPosition(a) - getPosition(b));
}

/** See systemd.network(5). Only the first file that matches a device applies. */
function readNetworkd(host: HostFolder): readonly HostInterface[] {
  const all = selectHostFiles(host, /^\/etc\/systemd\/network\/[^/]+\.network$/);
  const getDevice = ({ text, target }: HostFile) => listValues(text, 'Name')[0] ?? `the device of ${target}`;
  const read = (file: HostFile, dev: string): HostInterface => {
    const { text } = file;
    const routes = ['Network', 'Route'].flatMap((name) => listSections(text, name));
    const netdev = selectHostFiles(host, /\.netdev$/).find((one) => listValues(one.text, 'Name').includes(dev));
    const parent = all.find((one) => listValues(one.text, 'VLAN').includes(dev));
    return {
      file,
      dev,
      addresses: listValues(text, 'Address').flatMap((address) => parseAssignment(address)),
      routes: routes.flatMap((section) =>
        listValues(section, 'Gateway').flatMap((via) => parseRoute(via, listValues(section, 'Destination')[0])),
      ),
      usesDhcp: listValues(text, 'DHCP').some((value) => /^(yes|true|ipv4|both)$/.test(value)),
      isDummy: listValues(netdev?.text ?? '', 'Kind').includes('dummy'),
      mtu: listValues(text, 'MTUBytes')[0],
      vlanId: netdev && listValues(netdev.text, 'Id')[0],
      vlanParent: parent && getDevice(parent),
    };
  };
  const mains = uniqueBy(all, getDevice);
  const dropIns = selectHostFiles(host, NETWORKD_DROP_IN).flatMap((file) => {
    const main = findExtendedFile(host, file);
    if (main) return mains.includes(main) ? read(file, getDevice(main)) : [];
    // Generated files, such as 10-netplan-eth0.network, end with the name of their device.
    return read(file, /([^/-]+)\.network\.d\//.exec(file.target)?.[1] ?? '');
  });
  return [...mains.map((file) => read(file, getDevice(file))), ...dropIns];
}

const NETWORKD_DROP_IN = /^\/etc\/systemd\/network\/[^/]+\.network\.d\/[^/]+\.conf$/;

function findExtendedFile(host: HostFolder, { target }: HostFile): HostFile | undefined {
  return findHostFile(host, target.replace(/\.d\/[^/]+$/, ''));
}

/** Lists the drop-ins of systemd-networkd whose main file the folder lacks, each with that reason. */
export function listOrphanedDropIns(host: HostFolder): readonly (readonly [path: string, reason: string])[] {
  return selectHostFiles(host, NETWORKD_DROP_IN)
    .filter((file) => !findExtendedFile(host, file))
    .map(({ target }) => [target, 'extends a file that the folder lacks']);
}

/** Returns the value of the key `network`, or undefined if the file is invalid. */
function parseNetplan({ text }: HostFile): unknown {
  const document = attempt(() => parse(text, { logLevel: 'error' }));
  return getValueAt(document, ['network']);
}

function readNetplan(file: HostFile): readonly HostInterface[] {
  const network = parseNetplan(file);
  const toList = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
  return ['ethernets', 'bonds', 'vlans', 'bridges', 'tunnels', 'dummy-devices'].flatMap((kind) =>
    listKeys(network, [kind]).map((id) => {
      const get = (...path: string[]) => getValueAt(network, [kind, id, ...path]);
      // An address with options is a mapping with one key.
      const addresses = toList(get('addresses')).flatMap((item) =>
        typeof item === 'string' ? item : listKeys(item, []),
      );
      const routes = toList(get('routes')).flatMap((route) =>
        parseRoute(String(getValueAt(route, ['via'])), String(getValueAt(route, ['to']))),
      );
      return {
        file,
        dev: String(get('set-name') ?? get('match', 'name') ?? (get('match') ? `the device of ${id}` : id)),
        addresses: addresses.flatMap((text) => parseAssignment(text)),
        routes: [...['gateway4', 'gateway6'].flatMap((key) => parseRoute(String(get(key)))), ...routes],
        usesDhcp: /^(true|yes|on)$/.test(String(get('dhcp4'))),
        isDummy: kind === 'dummy-devices',
        mtu: get('mtu')?.toString(),
        vlanId: get('id')?.toString(),
        vlanParent: kind === 'vlans' ? get('link')?.toString() : undefined,
      };
    }),
  );
}

/** See nm-settings-ifcfg-rh(5). An alias comes up with its device. */
function readIfcfg(file: HostFile, host: HostFolder): readonly HostInterface[] {
  const read = (key: string) => listValues(file.text, key).at(-1);
  const name = read('DEVICE') ?? file.target.replace(/.*\/ifcfg-/, '');
  const isDisabled = read(name.includes(':') ? 'ONPARENT' : 'ONBOOT')?.toLowerCase() === 'no';
  const suffixes = [...file.text.matchAll(/^IPADDR(\d*)=/gm)].map(([, suffix]) => suffix);
  const ipv6 = listValues(file.text, 'IPV6ADDR|IPV6ADDR_SECONDARIES').flatMap((list) => list.split(/\s+/));
  const addresses = [
    ...suffixes.flatMap((n) => parseAssignment(read(`IPADDR${n}`) ?? '', read(`PREFIX${n}|NETMASK${n}`))),
    ...ipv6.flatMap((text) => parseAssignment(text)),
  ];
  const shared = findHostFile(host, '/etc/sysconfig/network')?.text ?? '';
  const gateways = read('DEFROUTE') === 'no' ? [] : listValues(`${shared}\n${file.text}`, 'GATEWAY0?|IPV6_DEFAULTGW');
  const routes = gateways.flatMap((via) => parseRoute(via));
  return [
    {
      file,
      dev: stripDeviceAlias(name),
      addresses,
      routes,
      usesDhcp: read('BOOTPROTO|OVSBOOTPROTO')?.toLowerCase() === 'dhcp',
      mtu: read('MTU'),
      vlanId: read('VLAN_ID'),
      vlanParent: read('PHYSDEV'),
      isDisabled,
    },
  ];
}

/** See nm-settings-keyfile(5). */
function readKeyfile(file: HostFile): readonly HostInterface[] {
  const read = (key: string) => listValues(file.text, key);
  const addresses = read(String.raw`address\d+`);
  const gateways = [...read('gateway'), ...addresses.map((text) => text.split(',')[1])];
  const routes = read(String.raw`route\d+`).map((text) => text.split(','));
  const link = {
    file,
    dev: read('interface-name')[0] ?? `the device of ${file.target}`,
    addresses: addresses.flatMap((text) => parseAssignment(text)),
    routes: [...gateways.flatMap((via) => parseRoute(via)), ...routes.flatMap(([to, via]) => parseRoute(via, to))],
    usesDhcp: listValues(listSections(file.text, 'ipv4').join(), 'method').includes('auto'),
    mtu: read('mtu')[0],
    vlanId: listValues(listSections(file.text, 'vlan').join(), 'id')[0],
    vlanParent: listValues(listSections(file.text, 'vlan').join(), 'parent')[0],
    isDisabled: read('autoconnect').includes('false'),
  };
  return [link];
}

/** What the formats without such settings leave unset. */
const PLAIN_LINK = { mtu: undefined, vlanId: undefined, vlanParent: undefined };

/** See dhcpcd.conf(5). The settings of a `profile` or an `ssid` apply only under a condition. */
function readDhcpcd(file: HostFile): readonly HostInterface[] {
  const blocks = listLines(file.text)
    .join('\n')
    .split(/^(?=(?:interface|profile|ssid)\s)/m);
  return blocks.flatMap((block) => {
    const dev = /^interface\s+(\S+)/.exec(block)?.[1];
    const read = (key: string) => listValues(block, String.raw`static\s+(?:${key})`);
    const addresses = read('ip_address|ip6_address').flatMap((text) => parseAssignment(text));
    if (dev === undefined || addresses.length === 0) return [];
    const gateways = /^nogateway$/m.test(block) ? [] : read('routers');
    const routes = gateways.flatMap((list) => parseRoute(list.split(/\s/)[0]));
    const usesDhcp = !addresses.some(({ address }) => address.family === 4);
    return { ...PLAIN_LINK, file, dev, addresses, routes, usesDhcp };
  });
}

/** See net.example of Gentoo's netifrc. A value has one address or route on each line. */
function readNetifrc(file: HostFile): readonly HostInterface[] {
  const settings = [...file.text.matchAll(/^(config|routes)_(\w+)="([^"]*)"/gm)];
  const read = (key: string, name: string) =>
    settings.findLast((setting) => setting[1] === key && setting[2] === name)?.[3] ?? '';
  const names = new Set(settings.map(([, , name = '']) => name));
  return [...names].map((name) => {
    const config = read('config', name);
    const assignments = [...config.replaceAll(/\b(brd|broadcast) +\S+/g, '').matchAll(/(\S+)(?: +netmask +(\S+))?/g)];
    const routes = [...read('routes', name).matchAll(/(\S+) +via +(\S+)/g)];
    return {
      ...PLAIN_LINK,
      file,
      // The name of a variable cannot have the dot of a VLAN.
      dev: name.replace(/_(?=\d+$)/, '.'),
      addresses: assignments.flatMap(([, text = '', mask]) => parseAssignment(text, mask)),
      routes: routes.flatMap(([, to, via]) => parseRoute(via, to)),
      usesDhcp: /\bdhcp\b/.test(config),
    };
  });
}

function readAllInterfaces(host: HostFolder): readonly HostInterface[] {
  const ifcfg = /^\/etc\/sysconfig\/network-scripts\/ifcfg-(?!.*(~|\.(bak|old|orig|rpm\w+))$)/;
  return [
    ...readIfupdown(host),
    ...readNetworkd(host),
    ...selectHostFiles(host, NETPLAN_FILE).flatMap(readNetplan),
    ...selectHostFiles(host, ifcfg).flatMap((file) => readIfcfg(file, host)),
    ...selectHostFiles(host, /^\/etc\/NetworkManager\/system-connections\/.*\.nmconnection$/).flatMap(readKeyfile),
    ...selectHostFiles(host, /^\/etc\/dhcpcd\.conf$/).flatMap(readDhcpcd),
    ...selectHostFiles(host, /^\/etc\/conf\.d\/net$/).flatMap(readNetifrc),
  ];
}

/** A name such as eth0.21 or vlan21 implies the ID (vlan-interfaces(5)). */
export function findVlanId({ dev, vlanId }: HostInterface): string | undefined {
  return vlanId ?? /(?:\.|^vlan)0*(\d+)$/.exec(dev)?.[1];
}

/** Lists the interfaces that come up at boot. */
export function readHostInterfaces(host: HostFolder): readonly HostInterface[] {
  const interfaces = readAllInterfaces(host).filter(({ isDisabled }) => !isDisabled);
  const repeated = listRepeatedGateways(interfaces);
  return interfaces.map((link) => (repeated.includes(link) ? { ...link, routes: [] } : link));
}

/** How to recognize each format, and a path at which a machine would read such a file. */
const LOOSE_FORMATS: readonly (readonly [pattern: RegExp, target: string])[] = [
  [/^\s*iface \S+ inet6? /m, '/etc/network/interfaces'],
  [/^\[(Network|Address)\]/m, '/etc/systemd/network/loose.network'],
  [/^network:/m, '/etc/netplan/loose.yaml'],
  [/^(DEVICE|BOOTPROTO|ONBOOT)=/m, '/etc/sysconfig/network-scripts/ifcfg-loose'],
  [/^\[connection\]/m, '/etc/NetworkManager/system-connections/loose.nmconnection'],
  [/^static ip6?_address=/m, '/etc/dhcpcd.conf'],
];

/** Reads a network file that was given without its host's folder. The result is empty for any other file. */
export function readLooseInterfaces(text: string): readonly HostInterface[] {
  const [, target] = LOOSE_FORMATS.find(([pattern]) => pattern.test(text)) ?? [];
  if (target === undefined || text.startsWith('#!')) return [];
  const file = { path: target, target, text, bytes: Buffer.from(text), mode: 0o644 };
  return readAllInterfaces({ path: '', files: [file], links: new Map(), unreadable: new Map() });
}

/** Lists the interfaces whose gateway ifup cannot add: `ip route add` fails if there is one with the same metric. */
function listRepeatedGateways(interfaces: readonly HostInterface[]): readonly HostInterface[] {
  const gateways = interfaces.filter(({ routes, isDisabled, hooks }) => hooks && routes.length > 0 && !isDisabled);
  const getRouteKey = ({ routes, hooks }: HostInterface) => `${routes[0]?.via.family} ${hooks?.variables['IF_METRIC']}`;
  return listGroups(gateways, getRouteKey).flatMap((group) => group.slice(1));
}

/** Lists the dummy interfaces that do not come up at boot. A health check brings them up while its service works. */
export function listIdleDummies(host: HostFolder): readonly HostInterface[] {
  const interfaces = readAllInterfaces(host);
  // Only one stanza of an interface creates it.
  const dummies = interfaces.filter(({ dev, isDummy }) => isDummy || dev.startsWith('dummy')).map(({ dev }) => dev);
  return interfaces.filter(({ dev, isDisabled }) => isDisabled && dummies.includes(dev));
}

/** Lists the files that leave a machine without a part of its network, which the lab would give it anyway. */
export function listNetworkObstacles(host: HostFolder): readonly (readonly [path: string, reason: string])[] {
  const dummies = listIdleDummies(host).map(({ dev }) => dev);
  const links = readAllInterfaces(host).filter((link) => !isLocalInterface(link) && !dummies.includes(link.dev));
  const disabled = links.every(({ isDisabled }) => isDisabled) ? links : [];
  const invalid = selectHostFiles(host, NETPLAN_FILE).filter(
    (file) => listLines(file.text).length > 0 && parseNetplan(file) === undefined,
  );
  const repeated = listRepeatedGateways(readIfupdown(host));
  return [
    ...repeated.map(({ file, dev }) => [file.target, `has a second gateway, at which ifup fails for ${dev}`] as const),
    ...disabled.map(({ file, dev }) => [file.target, `does not bring ${dev} up at boot`] as const),
    ...invalid.map(({ target }) => [target, 'is not valid YAML with the key `network`'] as const),
  ];
}

/** Returns whether an interface only holds addresses, and leads to no other machine. */
export function isLocalInterface({ dev, addresses, isDummy }: HostInterface): boolean {
  const isSingle = ({ address, prefix }: Subnet) => prefix === getHostPrefix(address.family);
  return isDummy || /^(lo$|dummy|tunl|ip6tnl)/.test(dev) || (addresses.length > 0 && addresses.every(isSingle));
}

/** Lists the names in /etc/hosts, apart from those of loopback and multicast addresses. */
export function readHostNames(host: HostFolder): readonly (readonly [name: string, address: Address])[] {
  return listLines(findHostFile(host, '/etc/hosts')?.text ?? '').flatMap((line) => {
    const [first = '', ...names] = line.replace(/#.*/, '').trim().split(/\s+/);
    const address = parseAddress(first);
    return address && !describeSpecialAddress(address) ? names.map((name) => [name, address] as const) : [];
  });
}
