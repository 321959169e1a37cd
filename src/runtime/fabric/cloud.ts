// Makes bridges forward like a cloud's network: by IP address, whatever the sender's neighbour cache says.

import { environmentError } from '../../core/errors/failure.ts';
import { listFloatingAddresses } from '../../core/model/cloud.ts';
import type { Lab, Segment } from '../../core/model/lab.ts';
import { getAddressFamily, getLinkSegment, getLinks } from '../../core/model/lookup.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import type { Engine } from '../engine/engine.ts';
import { DOCTOR_HINT } from '../engine/engine-error.ts';
import { getFabricPorts } from './wiring.ts';

/**
 * Installs or replaces the rules and the API of a lab's cloud segments. Floating addresses stay with their owners.
 * @throws Failure if the fabric's kernel rejects the rules.
 */
export async function configureCloud(engine: Engine, fabricId: string, lab: Lab): Promise<void> {
  const segments = lab.segments.filter(({ name, cloud }) => cloud && listLinks(lab, name)[0]);
  const targets = listFloatingAddresses(lab).flatMap(({ address, segment, initialOwner, moveDelayMs }) =>
    uniqueBy(listLinks(lab, segment), ({ node }) => node.name)
      .toSorted((a, b) => Number(b.node.name === initialOwner) - Number(a.node.name === initialOwner))
      .map(({ node, mac }) =>
        [address, node.name, mac, getMapName(segment, getAddressFamily(address)), moveDelayMs / 1000].join(' '),
      ),
  );
  const rules = segments.flatMap((segment) => buildRules(lab, segment));
  const input = ['table bridge cloud', 'delete table bridge cloud', 'table bridge cloud {', ...rules, '}\n'].join('\n');
  const names = lab.segments.flatMap(({ name, cloud }) => (cloud ? name : []));
  const command = scriptCommand('cloud', 'configure', targets.join('\n'), ...names);
  const { code, stderr } = await engine.exec(fabricId, command, { input });
  if (code !== 0)
    throw environmentError('link-setup-failed', `cannot set up the cloud segments: ${stderr.trim()}`, DOCTOR_HINT);
}

/** Lists the links on a segment that have addresses of their own. */
function listLinks(lab: Lab, segment: string) {
  return lab.nodes.flatMap((node) =>
    getLinks(node).flatMap((link) => {
      const own = [...link.addresses, ...node.lips.filter((lip) => lip.interface === link.name)];
      const addresses = own.map(({ address }) => address);
      return addresses[0] && getLinkSegment(node, link) === segment ? { node, mac: link.mac, addresses } : [];
    }),
  );
}

function getMapName(segment: string, family: number): string {
  return `owners${family}_${segment}`;
}

function formatSet(elements: readonly string[]): string {
  return `{ ${elements.join(', ')} }`;
}

/** Captures show a frame after the prerouting chain has chosen its receiver, and before the forward chain drops it. */
function buildRules(lab: Lab, { name, subnets }: Segment): readonly string[] {
  const links = listLinks(lab, name);
  const ports = formatSet(lab.nodes.flatMap((node) => getFabricPorts(node, [name])).map((port) => `"${port}"`));
  const owned = links.flatMap(({ mac, addresses }) => addresses.map((address) => ({ address, mac })));
  const maps = [4, 6].map((family) => {
    const elements = owned.filter((o) => getAddressFamily(o.address) === family).map((o) => `${o.address} : ${o.mac}`);
    const content = elements[0] ? `elements = ${formatSet(elements)};` : '';
    return `map ${getMapName(name, family)} { type ipv${family}_addr : ether_addr; ${content} }`;
  });
  const ipv4 = [...owned, ...listFloatingAddresses(lab)].filter(({ address }) => getAddressFamily(address) === 4);
  return [
    ...maps,
    `chain deliver_${name} { type filter hook prerouting priority 1;`,
    `iifname != ${ports} accept`,
    `ether daddr set ip daddr map @${getMapName(name, 4)} accept`,
    `ether daddr set ip6 daddr map @${getMapName(name, 6)} accept`,
    // A test gives its clients further addresses.
    ...links.flatMap(({ node, mac }) => (node.kind === 'client' ? `ether daddr ${mac} accept` : [])),
    ...subnets.map((subnet) => `${getAddressFamily(subnet) === 4 ? 'ip' : 'ip6'} daddr ${subnet} drop`),
    '}',
    `chain unicast_${name} { type filter hook forward priority 1;`,
    `oifname != ${ports} accept`,
    // nftables cannot compare two fields, so gratuitous ARP takes a rule for each address.
    ...ipv4.map(({ address }) => `arp saddr ip ${address} arp daddr ip ${address} drop`),
    'arp operation request accept',
    'icmpv6 type nd-neighbor-solicit accept',
    'ether daddr & 01:00:00:00:00:00 == 01:00:00:00:00:00 drop',
    '}',
  ];
}
