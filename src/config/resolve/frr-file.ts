import { getLinks } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { FRR_CONF } from '../../nodes/frr/user-conf.ts';
import { readFrrConf } from '../frr/read-frr-conf.ts';
import type { RawLab } from '../schema/raw-service.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';

/** vtysh silently skips the statements of a daemon that is not running, and the node image lacks these. */
const MISSING_DAEMON =
  /^(router (?!bgp|ospf)|router ospf \d|(ip|ipv6) (router|rip|ripng|pim|igmp|mld|nhrp) |(vrrp|isis|babel|pbr-map|mpls ldp|segment-routing)\b)/;

/** Returns where the lab file names a node's frr.conf. */
export function locateFrrFile({ raw }: Resolver, node: string): YamlPath {
  return ['nodes', node, ...(raw.nodes[node]?.frr === undefined ? ['files', FRR_CONF] : ['frr'])];
}

/** Reads a node's frr.conf, and reports what FRR would accept without any effect in this lab. */
export function resolveFrrFile(resolver: Resolver, node: LabNode, raw: RawLab['nodes'][string]): Pick<LabNode, 'frr'> {
  const name = raw.frr ?? raw.files?.[FRR_CONF];
  const path = locateFrrFile(resolver, node.name);
  const file = name === undefined ? undefined : resolver.readUserFile(name, path);
  if (!file) return {};
  const report = (message: string) => resolver.reportError(path, message);
  if (raw.frr !== undefined && raw.files?.[FRR_CONF] !== undefined)
    report(`files has ${FRR_CONF} too; remove one of the two`);
  if (!['director', 'switch'].includes(node.kind))
    report(`FRR runs on directors and switches; "${node.name}" is a ${node.kind}`);
  const { statements, neighbours, interfaces, ospfInterfaces, daemons, localAs, announcements } = readFrrConf(
    readFileText(file),
  );
  for (const { lineNumber, text } of statements.filter((s) => MISSING_DAEMON.test(s.text)))
    report(
      `${name}:${lineNumber}: "${text}" needs a daemon that nodes do not have; they run BGP, OSPF, BFD and static routes`,
    );
  for (const { address } of neighbours.filter((n) => !parseAddress(n.address) && !parseSubnet(n.address)))
    report(`${name} has the neighbour "${address}", which is not an address; unnumbered BGP is not supported`);
  // A setup script may create interfaces.
  const links = ['lo', ...getLinks(node).map((link) => link.name)];
  const used = node.setup ? [] : [...interfaces.filter((i) => i.addresses[0]), ...ospfInterfaces];
  for (const missing of new Set(used.map((i) => i.name).filter((i) => !links.includes(i))))
    report(
      `${name} configures ${missing}, but "${node.name}" has only ${links.join(', ')}; rename one with interface_names`,
    );
  return { frr: { file, daemons, announcements, ...(localAs && { localAs }) } };
}
