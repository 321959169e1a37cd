// Turns the listings of a running DPVS (images/dpvs-machine/lib/dpvs-state.sh) into the commands that set it up again.

import { getAddressFamily } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { toNetworkCidr } from '../../core/net/cidr.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import { readOption } from '../common/statements.ts';
import type { StateListings } from '../drivers/driver.ts';
import { PROTOCOL_OPTIONS } from '../drivers/ipvsadm.ts';
import { type PortAddress, parseDpvsAddresses, parseDpvsRoutes } from './network.ts';
import { getKniDevice, getLinkNameForPort } from './scope.ts';

/** The flags of a service that `ipvsadm -S` omits, as `ipvsadm -l` lists them, each with its option. */
const SERVICE_FLAGS: readonly (readonly [RegExp, string])[] = [
  [/ synproxy/, '--synproxy enable'],
  [/ (qid)\b/, '--hash-target'],
  [/ conn-timeout (\d+)/, '--conn-timeout'],
  [/ pp(v\S+)/, '--proxy-protocol'],
  [/ expire-quiescent/, '--expire-quiescent'],
  [/ quic/, '--quic'],
  [/ (?:in|ex)ternal:(\S+)/, '--dest-check'],
];

/** The bits of a tunnel's `i_flags` and `o_flags` (include/conf/ip_tunnel.h). */
const TUNNEL_FLAGS = { csum: 0x1, seq: 0x8 };

/** The values with which a route is listed if it was added without that option. */
const ROUTE_DEFAULTS = { via: '0.0.0.0', src: '0.0.0.0', dev: '', mtu: '1500', metric: '0' };

function splitRows(lines: readonly string[] = []): readonly (readonly string[])[] {
  return lines.map((line) => line.trim().split(/\s+/));
}

function formatTunnelCommand(line: string): string {
  const formatFlags = (_: string, direction: string, bits: string) =>
    Object.entries(TUNNEL_FLAGS)
      .flatMap(([name, bit]) => (Number(bits) & bit ? `${direction}${name}` : []))
      .join(' ');
  const options = line
    .replace(':', ' mode')
    .replaceAll(/([io])_flags (\S+)/g, formatFlags)
    .replaceAll(/([io])_key/g, '$1key')
    .replaceAll(/0x\w+/g, (hex) => String(Number(hex)));
  return `dpip tunnel add ${options}`;
}

/** Lists the addresses of the ports, the oldest first. */
function listAddresses(state: StateListings): readonly PortAddress[] {
  return parseDpvsAddresses((state['dpvs-addresses'] ?? []).join('\n')).toReversed();
}

function toHost({ address }: PortAddress): string {
  return address.replace(/\/.*/, '');
}

/** Lists the addresses that `dpip` or keepalived has added. ipvsadm adds the LIPs. */
function listOwnAddresses(state: StateListings): readonly PortAddress[] {
  const lips = splitRows(state['dpvs-lips']).map(([, , lip]) => lip);
  return listAddresses(state).filter((one) => !(lips.includes(toHost(one)) && /\/(32|128)$/.test(one.address)));
}

/** Returns those addresses, each with its port's KNI device, and the routes through a gateway. */
export function readStateNetwork(node: LabNode, state: StateListings) {
  const routes = parseDpvsRoutes((state['dpvs-routes'] ?? []).join('\n'));
  return {
    addresses: listOwnAddresses(state).map((one) => ({
      address: toHost(one),
      device: getKniDevice(node, getLinkNameForPort(node, one.port)),
    })),
    routes: routes.flatMap(({ to, via }) =>
      via === undefined ? [] : { to: to === 'default' && getAddressFamily(via) === 6 ? '::/0' : to, via },
    ),
  };
}

function formatAddressCommand({ address, port, allocationFailures }: PortAddress): string {
  return `dpip addr add ${address} dev ${port}${allocationFailures === undefined ? '' : ' sapool'}`;
}

function listRouteCommands(state: StateListings): readonly string[] {
  const toSubnet = (one: PortAddress) => toNetworkCidr(toHost(one), Number(one.address.split('/')[1]));
  const addresses = listAddresses(state);
  const isAutomatic = ([, to = '', ...words]: readonly string[]) =>
    /^(fe80|ff0\w):/.test(to) ||
    (readOption(words, 'scope') === 'host'
      ? addresses.some((one) => to.startsWith(`${toHost(one)}/`))
      : addresses.some((one) => toSubnet(one) === to && one.port === readOption(words, 'dev')));
  const format = ([family, to = '', ...words]: readonly string[]) => {
    const options = Object.entries(ROUTE_DEFAULTS).flatMap(([name, usual]) => {
      const value = readOption(words, name) ?? usual;
      return value === usual ? [] : `${name} ${value}`;
    });
    const scope = readOption(words, 'scope') ?? '';
    if (scope.endsWith('host')) options.push(`scope ${scope}`);
    return `dpip ${family === 'inet6' ? '-6' : ''} route add ${to === '0.0.0.0/0' ? 'default' : to} ${options.join(' ')}`;
  };
  return splitRows(state['dpvs-routes'])
    .filter((row) => !isAutomatic(row))
    .map(format);
}

/** Each worker lists its own copy of a neighbour. */
function listNeighbourCommands(state: StateListings): readonly string[] {
  const commands = splitRows(state['dpvs-neighbours'])
    .filter((words) => words.includes('static'))
    .map((words) => ['ip:', 'mac:', 'dev:'].map((name) => readOption(words, name)))
    .map(([address, mac, port]) => `dpip neigh add ${address} lladdr ${mac} dev ${port}`);
  return [...new Set(commands)];
}

function listIpsetCommands(state: StateListings): readonly string[] {
  const blocks = (state['dpvs-ipsets'] ?? []).join('\n').split(/^(?=Name: )/m);
  return blocks.flatMap((block) => {
    const [, name, type, header = '', members = ''] =
      /^Name: (\S+)\nType: (\S+)\nHeader: (.*)\n[\s\S]*?Members:([\s\S]*)/.exec(block) ?? [];
    if (name === undefined) return [];
    const family = header.includes('inet6') ? '-6' : '';
    const additions = (members.match(/.+/g) ?? []).map((member) => `dpip ipset add ${name} ${member}`);
    return [`dpip ${family} ipset create ${name} ${type} ${header.replace(/family \S+/, '')}`, ...additions];
  });
}

/** Both listings have one row for each service and real server, in the same order. */
function listTableCommands(state: StateListings): readonly string[] {
  const rows = (state['dpvs-table'] ?? []).filter((line) => !/^(IP Virtual|Prot | +-> RemoteAddress)/.test(line));
  const listServiceOptions = (row: string) =>
    SERVICE_FLAGS.flatMap(([pattern, option]) => {
      const match = pattern.exec(row);
      return match ? [option, ...match.slice(1)] : [];
    });
  const listServerOptions = (row: string) => {
    const [, upper = '0', lower = '0'] = /-> \S+ +(\d+) +(\d+)/.exec(row) ?? [];
    return [...(upper === '0' ? [] : ['-x', upper]), ...(lower === '0' ? [] : ['-y', lower])];
  };
  return (state['dpvs-rules'] ?? []).map((rule, index) => {
    const listOptions = rule.startsWith('-A') ? listServiceOptions : listServerOptions;
    return `ipvsadm ${rule} ${listOptions(rows[index] ?? '').join(' ')}`;
  });
}

function listLipCommands(state: StateListings): readonly string[] {
  const addresses = listAddresses(state);
  return splitRows(state['dpvs-lips']).flatMap(([protocol, endpoint, lip]) => {
    // A service still lists a LIP that was deleted from another one, but cannot use it.
    const port = addresses.find((one) => toHost(one) === lip)?.port;
    return port ? `ipvsadm --add-laddr ${protocol} ${endpoint} -z ${lip} -F ${port}` : [];
  });
}

function listAccessCommands(lines: readonly string[] | undefined, list: 'blklst' | 'whtlst'): readonly string[] {
  const options: Readonly<Record<string, string>> = PROTOCOL_OPTIONS;
  return splitRows(lines).flatMap(([protocol = '', endpoint, entry]) => {
    const option = options[protocol.toLowerCase()];
    return option ? `ipvsadm --add-${list} ${option} ${endpoint} --${list} ${entry}` : [];
  });
}

/** The settings of `dpip link set` that are off at the start, by their spelling in `dpip link show` of DPVS 1.10.2. */
const LINK_FLAGS = { foward2kni: 'forward2kni', 'tc-egress': 'tc-egress', 'tc-ingress': 'tc-ingress' };

function listLinkCommands(state: StateListings): readonly string[] {
  const links = (state['dpvs-links'] ?? []).join('\n').matchAll(/^\d+: (\S+):.*\n(.*)/gm);
  return [...links].flatMap(([, port, flags = '']) =>
    Object.entries(LINK_FLAGS).flatMap(([flag, name]) =>
      flags.includes(flag) ? `dpip link set ${port} ${name} on` : [],
    ),
  );
}

/** Returns shell commands, each after those that it depends on. */
export function listDpvsCommands(state: StateListings): readonly string[] {
  const commands = [
    ...(state['dpvs-vlans'] ?? []).filter((line) => / id \d+$/.test(line)).map((line) => `dpip vlan add ${line}`),
    ...(state['dpvs-tunnels'] ?? []).map(formatTunnelCommand),
    ...listLinkCommands(state),
    ...listOwnAddresses(state).map(formatAddressCommand),
    ...listRouteCommands(state),
    ...listNeighbourCommands(state),
    ...listIpsetCommands(state),
    ...listTableCommands(state),
    ...listLipCommands(state),
    ...listAccessCommands(state['dpvs-denied'], 'blklst'),
    ...listAccessCommands(state['dpvs-allowed'], 'whtlst'),
  ];
  // The reader of rules takes these too, and knows no escapes.
  const quote = (word: string) => (/^[\w.:,=[\]-]+$/.test(word) ? word : quoteArgument(word));
  return splitRows(commands).map((words) => words.map(quote).join(' '));
}
