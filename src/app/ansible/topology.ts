// Guesses a topology from an inventory, which has neither roles nor netmasks.

import { NODE_NAME } from '../../config/schema/primitives.ts';
import { commandError } from '../../core/errors/failure.ts';
import {
  type Address,
  describeSpecialAddress,
  parseAddress,
  parseSubnet,
  toAddress,
  toNetworkCidr,
} from '../../core/net/cidr.ts';
import type { InventoryHost } from './hosts.ts';

const DEFAULT_NETWORK = '192.168.100.0/24';
/** The lab's own addresses count down from here. VIPs and gateways tend to be round numbers, or at the ends. */
const HIGHEST_HOST_NUMBER = 239n;
const MAX_NAME_LENGTH = 12;
const HOST_NAME = /^\w[\w.-]*$/;

/** The first that matches decides, so that `lvs_backends` are servers and `web_lb` are directors. */
const KIND_PATTERNS = [
  ['realserver', /real|backend|upstream|\brs\b/],
  ['director', /lbs?\b|\blb|lvs|ipvs|director|balanc|keepalive|vrrp|prox(y|ies)|frontend/],
  ['realserver', /web|www|http|nginx|apache|\bapp/],
] as const;

function guessKind({ name, groups }: InventoryHost) {
  const labels = [name.replace(/\..*/, ''), ...groups].map((label) => label.toLowerCase().replaceAll(/[\d_]/g, ' '));
  return labels.map((label) => KIND_PATTERNS.find(([, pattern]) => pattern.test(label))?.[0]).find(Boolean);
}

/** Hosts behind forwarded ports, as with Vagrant, share an address that none of them has. */
function findOwnAddress({ target }: InventoryHost, hosts: readonly InventoryHost[]): Address | undefined {
  const address = parseAddress(target);
  const isShared = hosts.filter((host) => host.target === target).length > 1;
  return address && !isShared && describeSpecialAddress(address) === undefined ? address : undefined;
}

function toNetwork({ text, family }: Address): string {
  return toNetworkCidr(text, family === 4 ? 24 : 64);
}

/** Returns a valid node name that resembles a host's, and adds it to `taken`. */
function takeName(host: string, taken: Set<string>): string {
  const label = host.toLowerCase().replace(/\..*/, '').replaceAll('_', '-').slice(0, MAX_NAME_LENGTH);
  const stem = NODE_NAME.test(label) ? label : 'host';
  let name = stem;
  for (let number = 2; taken.has(name); number++)
    name = `${stem.slice(0, MAX_NAME_LENGTH - `-${number}`.length)}-${number}`;
  taken.add(name);
  return name;
}

/** Returns a free address of a network, and adds it to `taken`. */
function takeAddress(network: string, taken: Set<string>): string {
  const first = parseSubnet(network)?.address;
  for (let number = HIGHEST_HOST_NUMBER; first && number > 0n; number--) {
    const { text } = toAddress(first.value + number, first);
    if (taken.has(text)) continue;
    taken.add(text);
    return text;
  }
  throw commandError(`${network} has no free address`, 'give an inventory with only the hosts of the cluster');
}

function quoteAddress(text: string): string {
  return text.includes(':') ? `"${text}"` : text;
}

/**
 * Renders the segments and nodes of a lab file. Several subnets get a router.
 * @param inventoryText The addresses in it, such as VIPs, are not given to any further node.
 */
export function renderInventoryLab(hosts: readonly InventoryHost[], inventoryText: string): string {
  const addresses = new Set(inventoryText.match(/\d+(\.\d+){3}|[\da-f]*(:[\da-f]*){2,}/g));
  const names = new Set(hosts.map(({ name }) => name));
  const otherKind = hosts.some((host) => guessKind(host) === 'director') ? 'host' : 'director';
  const machines = hosts
    .map((host) => ({ host, kind: guessKind(host) ?? otherKind, address: findOwnAddress(host, hosts) }))
    .sort((a, b) => Number(b.kind === 'director') - Number(a.kind === 'director'));
  const [front = DEFAULT_NETWORK, ...others] = new Set(
    machines.flatMap(({ address }) => (address ? toNetwork(address) : [])),
  );
  const networks = [front, ...others];
  const getSegment = (network: string) => (network === front ? 'lan' : `lan${networks.indexOf(network) + 1}`);
  const gateways = new Map(others.length > 0 ? networks.map((one) => [one, takeAddress(one, addresses)]) : []);
  const renderLink = (network: string, address = takeAddress(network, addresses)) =>
    `${getSegment(network)}: ${quoteAddress(address)}`;
  const renderRoutes = (network: string) => {
    const gateway = gateways.get(network);
    const destination = network.includes(':') ? '"::/0"' : 'default';
    return gateway ? [`routes: { ${destination}: ${quoteAddress(gateway)} }`] : [];
  };
  const renderNode = (name: string, keys: readonly string[]) => `  ${name}: { ${keys.join(', ')} }`;
  const nodes = machines.map(({ host, kind, address }) => {
    const name = NODE_NAME.test(host.name) ? host.name : takeName(host.name, names);
    const network = address ? toNetwork(address) : front;
    const isShared = hosts.some((other) => other !== host && other.target === host.target);
    const aliases = new Set(isShared || host.target === 'localhost' ? [host.name] : [host.name, host.target]);
    const hostnames = [...aliases].filter((alias) => HOST_NAME.test(alias) && !parseAddress(alias));
    const keys = [`kind: ${kind}`, renderLink(network, address?.text), ...renderRoutes(network), 'manual: true'];
    const needsNames = hostnames.some((alias) => alias !== name) || !address;
    return renderNode(name, needsNames ? [...keys, `hostnames: ${JSON.stringify(hostnames)}`] : keys);
  });
  nodes.push(renderNode(takeName('client', names), ['kind: client', renderLink(front), ...renderRoutes(front)]));
  if (gateways.size > 0)
    nodes.push(
      renderNode(takeName('gw', names), ['kind: switch', ...[...gateways].map((link) => renderLink(...link))]),
    );
  return `# An inventory has no netmasks, and one address for each host. Add what is missing.
segments:
${networks.map((network) => `  ${getSegment(network)}: ${quoteAddress(network)}`).join('\n')}

# Check the kinds, which follow from the names of hosts and groups: director, realserver or host.
nodes:
${nodes.join('\n')}
`;
}
