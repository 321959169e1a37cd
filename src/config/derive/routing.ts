// What directors without VRRP need: the services on their routed VIPs, the loss of one, and what stays untested.

import { readRoutingHints } from '../../cluster/provision/routing.ts';
import { extendNode } from '../../cluster/stand-ins.ts';
import type { InventedPart } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findRoute,
  findRoutingDomain,
  getDirectors,
  getDomainVips,
  getNode,
  getRoutingDomains,
  listLoopbackVips,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { listNearestDirectors, listNeighbours } from '../../core/model/routing-graph.ts';
import { isStatic, listNextHops, listStandbys } from '../../core/model/routing-protocols.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { type Address, formatEndpoint, getHostRange, isInNetwork, parseAddress } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { toUserFile } from '../../programs/common/config-folder.ts';
import { formatConfigLocation, toDisplayPath } from '../../programs/common/notes.ts';
import { listDeclaredAddresses, listDeclaredVips } from '../declarations.ts';
import { DEFAULT_VIP, findRoutingObstacle, listBoundAddresses, listRoutedVips } from '../import/anycast.ts';
import type { ImportedDirector } from '../import/cluster.ts';
import { listPeeringSegments } from '../resolve/fabric.ts';
import type { Definition, DeriveContext, Topology } from './context.ts';

/** Lists the VIPs of the directors' files to which a routing protocol or a switch's route leads in this lab. */
export function listAnycastVips({ cluster, nodes, file }: Topology): readonly Address[] {
  const { vrrp = {}, bgp, ospf } = file;
  const loopbacks = nodes.flatMap(listLoopbackVips);
  const isAnnounced = !!(bgp ?? ospf) || loopbacks.length > 0 || cluster.directors.some(({ routing }) => routing);
  const hasRoute = ({ text }: Address) =>
    nodes.some((node) => node.kind === 'switch' && findRoute(node, text)?.gateways);
  const floating = Object.values(vrrp).flatMap((instance) => listDeclaredAddresses(instance, file));
  const declared = [...floating, ...listDeclaredVips(file), ...loopbacks];
  const ranges = cluster.directors.flatMap(
    ({ routing }) => routing?.hints.prefixes.filter(({ isRange }) => isRange) ?? [],
  );
  const named = [...cluster.services.map(({ vip }) => vip.text), ...cluster.directors.flatMap(listBoundAddresses)];
  const samples =
    loopbacks.length > 0
      ? ranges.map(({ network }) => getHostRange(network).last).filter((text) => !named.includes(text))
      : [];
  const isNeedlessGuess = ({ text }: Address) =>
    [DEFAULT_VIP, ...samples].includes(text) && declared.length > 0 && !declared.includes(text);
  const candidates = [
    ...listRoutedVips(cluster.directors, isAnnounced),
    ...loopbacks.flatMap((text) => parseAddress(text) ?? []),
  ];
  return uniqueBy(candidates, ({ text }) => text)
    .filter((vip) => !floating.includes(vip.text) && !isNeedlessGuess(vip))
    .filter((vip) => !findNodeByAddress({ nodes }, vip.text) && (isAnnounced || hasRoute(vip)));
}

/** Finds whether the user's routing files must announce an address that the lab has made up. */
export function findInventedVips(context: Topology): readonly InventedPart[] {
  const files = context.cluster.directors.flatMap(({ routing }) => routing ?? []);
  const isGuessed = files[0] && !files.some(({ file }) => file.bytes.includes(DEFAULT_VIP));
  return isGuessed && listAnycastVips(context).some(({ text }) => text === DEFAULT_VIP)
    ? [
        {
          kind: 'address',
          address: DEFAULT_VIP,
          description: `the lab's guess that the directors announce ${DEFAULT_VIP}`,
          remedy: 'their files name no VIP, so give the file of the service too',
          mayFail: 'cluster',
        },
      ]
    : [];
}

/** The port of the web server that stands in for whatever a routing file announces. */
const STAND_IN_PORT = 80;

/** Derives a service on each announced address of directors that have nothing else to serve. */
export function deriveAnycastProbes(context: DeriveContext): readonly Definition<'services'>[] {
  const vips = listAnycastVips(context).map(({ text }) => text);
  if (vips.length > 0)
    context.notes.replace(undefined, `the service on ${formatList(vips)}, by a web server on each director`);
  return vips.map((vip, i) => ({
    section: 'services',
    name: `anycast${i + 1}`,
    subject: `tcp ${formatEndpoint(vip, STAND_IN_PORT)}`,
    value: { vip, port: STAND_IN_PORT, app: 'http' },
    probePort: STAND_IN_PORT,
  }));
}

/** Finds why the lab runs without the directors' routing daemons: they have an obstacle, and no router to talk to. */
function findUnusableRouting({ cluster, nodes }: DeriveContext) {
  const hasRouter = ([4, 6] as const).some((family) =>
    (['bgp', 'ospf'] as const).some((protocol) => listPeeringSegments(nodes, protocol, family).length > 0),
  );
  const hasStaticRoutes = nodes.some(
    ({ kind, routes }) => kind === 'switch' && routes.some(({ gateways }) => gateways),
  );
  return hasRouter && !hasStaticRoutes ? undefined : findRoutingObstacle(cluster.directors);
}

/** Returns a director with the files that its routing file includes, or without a daemon that the lab cannot run. */
export function withRoutingFiles(node: LabNode, director: ImportedDirector, context: DeriveContext): LabNode {
  const { routing } = director;
  if (!routing) return hasKniVip(director) ? withKernelVips(node, director, context) : node;
  const files = Object.fromEntries([...routing.included].map(([path, file]) => [path, toUserFile(file)]));
  if (!findUnusableRouting(context)) return withKernelVips(extendNode(node, { files }), director, context);
  const { routing: _, ...rest } = node;
  return extendNode(rest, { files });
}

function hasKniVip({ config: { kniAddresses = [], services } }: ImportedDirector): boolean {
  return kniAddresses.some(
    ({ address, isAssigned }) => isAssigned && services.some(({ vip }) => vip.text === address.text),
  );
}

/** The lab announces the VIPs of DPVS by kernel routes, unless the user's files expect them on a device of the kernel. */
function withKernelVips(node: LabNode, { config, routing }: ImportedDirector, { notes }: DeriveContext): LabNode {
  const assigned = (config.kniAddresses ?? []).filter(({ isAssigned }) => isAssigned);
  if (!config.driver || (assigned.length === 0 && routing?.hints.announcesKernelRoutes)) return node;
  notes.warn(
    undefined,
    `KNI itself and a failure of DPVS alone: the ${routing ? 'routing daemon' : 'kernel'} gets its packets without DPVS`,
  );
  const scripted = assigned.map(({ dev, address }) => ({ interface: dev, address: address.text }));
  return { ...node, kernelVips: { scripted } };
}

/** Lists the announced addresses without a service. Unless the lab file declares one, the lab serves each of them itself. */
function listUnservedVips(lab: Lab, context: DeriveContext): readonly Address[] {
  const { cluster, file } = context;
  if (listDeclaredVips(file).length === 0) return [];
  const served = [...listServices(lab).map(({ vip }) => vip), ...cluster.services.map(({ vip }) => vip.text)];
  const networks = cluster.directors
    .flatMap(({ routing }) => routing?.hints.prefixes ?? [])
    .map(({ network }) => network);
  const hasService = (network: string) => served.some((vip) => isInNetwork(vip, network));
  // The address of a larger network is only a sample, for which any service in that network stands.
  return listAnycastVips(context).filter(({ text }) => {
    const enclosing = networks.filter((network) => isInNetwork(text, network));
    return !served.includes(text) && !(enclosing.length > 0 && enclosing.every(hasService));
  });
}

/** Finds the routing files, VIPs and neighbours that the lab does not test, and notes what it assumes about the others. */
export function reviewRouting(lab: Lab, context: DeriveContext): readonly FileFinding[] {
  const { cluster, notes, accepted } = context;
  const domains = getRoutingDomains(lab);
  const [first] = cluster.directors.flatMap(({ routing }) => routing ?? []);
  if (domains.some((domain) => isStatic(domain) && !domain.bfd && domain.members[1]))
    notes.warn(undefined, 'the loss of a director: no routing daemon tells the router');
  if (!first) return [];
  const toFindings = (gaps: readonly (readonly [subject: string, text: string])[]): FileFinding[] =>
    gaps
      .filter(([subject]) => !accepted.includes(subject))
      .map(([subject, text]) => ({ id: 'files.tested', subject, verdict: 'inconclusive', actual: notes.redact(text) }));
  const { name: program, title = program } = first.program;
  const obstacle = findUnusableRouting(context);
  if (obstacle) {
    const actual = `${formatConfigLocation(obstacle.location)}: ${obstacle.text}; the lab runs without ${title}`;
    return toFindings([[obstacle.program.name, actual]]);
  }
  const routed = listServices(lab).flatMap(({ name, vip }) => {
    const domain = findRoutingDomain(lab, name);
    return domain ? { vip, domain } : [];
  });
  const listVips = (isAnnounced: boolean) => [
    ...new Set(routed.flatMap(({ vip, domain }) => (isStatic(domain) === isAnnounced ? [] : vip))),
  ];
  const [announced, unannounced] = [listVips(true), listVips(false)];
  if (first.hints.version)
    notes.assume(undefined, `the directors run ${title} ${first.hints.version}, because their files have its syntax`);
  else if (first.program.defaultVersion)
    notes.assume(undefined, `the directors run ${title} ${first.program.defaultVersion}`);
  const isSupplied = (vip: string, node: LabNode) =>
    routed.some((one) => one.vip === vip && one.domain.members.includes(node.name)) &&
    !node.isBlank &&
    ![node.claimedVips, listLoopbackVips(node)].flat().includes(vip);
  const assumed = announced.filter((vip) => getDirectors(lab).some((node) => isSupplied(vip, node)));
  const order = getDirectors(lab).some(({ loopbacks }) => loopbacks) ? ', after its own address' : '';
  if (assumed.length > 0)
    notes.assume(undefined, `each director has ${formatList(assumed)} on ${first.hints.source.device}${order}`);
  const proxy = cluster.directors.find((director) => director.proxy)?.proxy?.program;
  if (proxy && announced[0]) notes.warn(undefined, `a withdrawal when only ${proxy} fails: no given file does that`);
  for (const domain of domains) {
    const last = listStandbys(domain).filter((name) => !listNextHops(domain, listNextHops(domain)[0]).includes(name));
    if (last[0])
      notes.warn(
        undefined,
        `traffic through ${formatList(last)}, which only the loss of several directors would cause`,
      );
  }
  const file = toDisplayPath(first.file.path);
  const lacking = cluster.directors.flatMap(({ name, routing }) =>
    (routing?.hints.neighbours ?? []).flatMap(({ address }) =>
      parseAddress(address) && !findNodeByAddress(lab, address) ? `${address} of ${name}` : [],
    ),
  );
  if (lacking[0] && announced[0]) notes.warn(undefined, `the session with the neighbour ${formatList(lacking)}`);
  const explainUnserved = (vip: string) =>
    `the directors announce it, but the lab has no service there; declare one, or add \`untested: ["route ${vip}"]\``;
  const explainUnannounced = (vip: string) =>
    `not every director has a BGP neighbour or an OSPF link in the address family of ${vip}; the lab has a static route instead`;
  return [
    ...toFindings(listUnservedVips(lab, context).map(({ text }) => [`route ${text}`, explainUnserved(text)])),
    ...toFindings(unannounced.map((vip) => [`route ${vip}`, explainUnannounced(vip)])),
    ...toFindings(routed[0] ? [] : [[program, `${file} announces no address of a service that the lab tests`]]),
  ];
}

/** Lists the directors whose loss the routers must notice: in each redundant domain, one of those that are alike. */
export function listRedundantNextHops(lab: Lab): readonly string[] {
  const domains = getRoutingDomains(lab).filter((domain) => domain.members[1] && (!isStatic(domain) || domain.bfd));
  const samples = domains.flatMap((domain) => {
    const nearest = listNearestDirectors(domain);
    // A switch with its own file may keep the route of its director.
    const listOwnRouters = (name: string) =>
      listNeighbours(domain, name).flatMap(({ node }) => (getNode(lab, node).routing ? node : []));
    const listBandwidths = (name: string) =>
      getDomainVips(lab, domain).map((vip) => readRoutingHints(getNode(lab, name))?.getBandwidthMbps?.(vip));
    return uniqueBy(nearest, (name) =>
      JSON.stringify([domain.memberTimers?.[name], listOwnRouters(name), listBandwidths(name)]),
    );
  });
  return [...new Set(samples)];
}
