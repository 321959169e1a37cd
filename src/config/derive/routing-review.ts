// What the lab assumes about the directors' routing files, and which of their routes it does not test.

import { basename } from 'node:path';
import { readRoutingHints } from '../../cluster/provision/routing.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findRoutingDomain,
  getAddressFamily,
  getDirectors,
  getDomainVips,
  getLinks,
  getNode,
  getNodeAddresses,
  getRoutingDomains,
  listLoopbackVips,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isBabel, isBgp, isStatic, listNextHops, listStandbys } from '../../core/model/routing-protocols.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import {
  type Address,
  getHostPrefix,
  getHostRange,
  isInNetwork,
  parseAddress,
  subnetContains,
  toNetworkCidr,
} from '../../core/net/cidr.ts';
import { formatFirstItems, formatList } from '../../core/text/format.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import { formatConfigLocation, toDisplayPath } from '../../programs/common/notes.ts';
import { isHostRoute } from '../../programs/common/routing-hints.ts';
import { listDeclaredVips } from '../declarations.ts';
import { hasGuesses } from '../guesses.ts';
import {
  DEFAULT_VIPS,
  findPeeringObstacle,
  hasPeering,
  listAllAnnouncedAddresses,
  listBoundAddresses,
  listNicSubnets,
  listReplacedVips,
} from '../import/anycast.ts';
import type { ImportedDirector } from '../import/cluster.ts';
import { isOnSegments, listSpeakers } from '../resolve/fabric.ts';
import { listExternalSites } from '../resolve/route-costs.ts';
import type { DeriveContext } from './context.ts';
import { listAnycastVips, listForeignVips, listUnassignedVips } from './routing.ts';
import { noteLearnedNetworks, noteRoutingDoubts } from './routing-doubts.ts';

/** Notes whether the user's routing files must announce an address that the lab has made up. */
function noteInventedVip(context: DeriveContext): void {
  const files = context.cluster.directors.flatMap(({ routing }) => routing ?? []);
  const address = listAnycastVips(context).find(({ text, family }) => text === DEFAULT_VIPS[family])?.text;
  if (address === undefined || files.some(({ file }) => file.bytes.includes(address))) return;
  context.notes.invent(undefined, {
    kind: 'address',
    address,
    description: `the lab's guess that the directors announce ${address}`,
    remedy: 'give the file of the service too, or the one that assigns the VIP',
    mayFail: 'cluster',
  });
  for (const { file, hints } of context.cluster.directors.flatMap(
    ({ routing, derived }) => (!derived && routing) || [],
  )) {
    const rejected = [...new Set(hints.rejectedNetworks)].filter(
      (network) => getAddressFamily(network) === getAddressFamily(address),
    );
    if (rejected.length === 0) continue;
    const subject = `address ${address}`;
    const text = `an export filter rejects ${formatFirstItems(rejected, 3)}, so it may treat your VIP differently from the lab's guess ${address}`;
    const correction = `give the file that assigns the VIP, or add \`untested: ["${subject}"]\` to the lab file`;
    context.notes.omit({ file: file.path, line: 1 }, text, subject, correction);
  }
}

/** Lists the subnets of the NICs that a routing file configures and the lab lacks. The daemon has no route to them. */
function listMissingLinks(lab: Lab, { cluster, hosts }: DeriveContext) {
  return cluster.directors.flatMap(({ name, routing }) => {
    if (!routing || hosts.has(name)) return [];
    const devices = getLinks(getNode(lab, name)).map((link) => link.name);
    return listNicSubnets(routing).filter(({ device }) => !devices.includes(device));
  });
}

function listAnnouncedNetworks({ cluster }: DeriveContext): readonly string[] {
  return cluster.directors.flatMap(({ routing }) => routing?.hints.prefixes.map(({ network }) => network) ?? []);
}

/** Lists the VIPs that a file names as those of a service, unlike the ones that the lab takes from the routes. */
function listNamedVips({ cluster, file }: DeriveContext): readonly string[] {
  return [
    ...cluster.services.map(({ vip }) => vip.text),
    ...cluster.directors.flatMap(listBoundAddresses),
    ...listDeclaredVips(file),
  ];
}

/** Lists the announced subnets of missing NICs that the lab does not test. If no file names the VIP, it may be in one of them. */
function listMissingLinkGaps(lab: Lab, context: DeriveContext) {
  const hasAssignedVip = context.cluster.directors.some(({ routing }) => routing?.hostAddresses);
  if (hasAssignedVip || listNamedVips(context).length > 0) return [];
  const announced = listAnnouncedNetworks(context);
  const isTested = (network: string) => listServices(lab).some(({ vip }) => isInNetwork(vip, network));
  const links = listMissingLinks(lab, context)
    .map(({ device, address, prefix }) => ({ device, network: toNetworkCidr(address.text, prefix) }))
    .filter(({ network }) => announced.includes(network) && !isTested(network));
  return uniqueBy(links, ({ network }) => network).map(({ device, network }) => {
    const subject = `route ${network}`;
    const advice = `give the file that assigns the VIP, or add \`untested: ["${subject}"]\` to the lab file`;
    return [
      subject,
      `the lab's directors lack the interface ${device}, so they cannot announce it; ${advice}`,
    ] as const;
  });
}

/** Notes the VIPs in the subnet of a missing NIC. */
function noteMissingLinks(lab: Lab, context: DeriveContext): void {
  const missingLinks = listMissingLinks(lab, context);
  const networks = listAnnouncedNetworks(context);
  const hasHostRoute = ({ text, family }: Address) => networks.includes(`${text}/${getHostPrefix(family)}`);
  for (const vip of listAnycastVips(context).filter((one) => !hasHostRoute(one))) {
    const link = missingLinks.find((subnet) => subnetContains(subnet, vip));
    if (!link) continue;
    context.notes.invent(undefined, {
      kind: 'setting',
      description: `the lab's directors, which lack the interface ${link.device} whose subnet has ${vip.text}`,
      remedy: "if that file is a router's, give the files of the machines that announce the VIP",
      mayFail: 'cluster',
      unaffectedServices: listServices(lab).flatMap((service) => (service.vip === vip.text ? [] : service.name)),
    });
  }
}

/** Lists the loose files that assign a VIP. The lab does not run them, so it can vouch only for those that do just what it does. */
function listAddressFileGaps(lab: Lab, { cluster }: DeriveContext) {
  const vips = new Set(listServices(lab).map(({ vip }) => vip));
  const isApplied = ({ routing }: ImportedDirector) => {
    const { hasPlainAddressFiles, hostAddresses = [] } = routing ?? {};
    const hasSameAddresses = hostAddresses.length === vips.size && hostAddresses.every(({ text }) => vips.has(text));
    return hasPlainAddressFiles && hasSameAddresses;
  };
  if (cluster.directors.every(isApplied)) return [];
  const names = cluster.directors.flatMap(({ routing }) => routing?.addressFiles ?? []).map((file) => basename(file));
  return [...new Set(names)].map((name) => {
    const subject = `file ${name}`;
    const advice = `to run it, give the folders of the hosts, or add \`untested: ["${subject}"]\` to the lab file`;
    return [subject, `the lab has only read the VIP from it, and assigned that itself; ${advice}`] as const;
  });
}

/** Lists the VIPs that the lab has picked from the network of a director's link. Such a file may have forgotten the real VIP. */
function listLinkSampleGaps(context: DeriveContext) {
  const named = listNamedVips(context);
  const samples = context.cluster.directors.flatMap(({ name, routing }) => {
    const { prefixes = [], ospfLinks = [] } = routing?.hints ?? {};
    const inFile = routing ? listNicSubnets(routing).map(({ address }) => address.text) : [];
    const own = [...getNodeAddresses(getNode(context, name)), ...inFile];
    return prefixes
      .filter(({ network, isRange }) => !isRange || ospfLinks.some((link) => link.network === network))
      .filter(({ network }) => !isHostRoute(network) && own.some((address) => isInNetwork(address, network)))
      .map(({ network }) => getHostRange(network).last);
  });
  const guessed = listAnycastVips(context).filter(({ text }) => samples.includes(text) && !named.includes(text));
  return guessed.map(({ text }) => {
    const subject = `route ${text}`;
    const advice = `give the file that assigns the VIP, or add \`untested: ["${subject}"]\` to the lab file`;
    return [
      subject,
      `the lab has picked this address from an announced network that also has the directors' link; ${advice}`,
    ] as const;
  });
}

/**
 * Notes the statements that have no effect in the lab. A topology that the user has written may depend on them, whereas a
 * guessed one was built without them.
 */
function noteUnsupportedStatements({ nodes, notes, source }: DeriveContext): void {
  for (const { node, hints } of listSpeakers(nodes))
    for (const { location, text } of hints.unsupported) {
      if (hasGuesses(source) || node.isBlank) notes.warn(location, text);
      else notes.invent(location, { kind: 'setting', description: `a limit of the lab: ${text}`, mayFail: 'cluster' });
    }
}

/** Lists the announced addresses without a service. Unless the lab file declares one, the lab serves each of them itself. */
function listUnservedVips(lab: Lab, context: DeriveContext): readonly Address[] {
  const { cluster, file } = context;
  if (listDeclaredVips(file).length === 0) return [];
  const served = [...listServices(lab).map(({ vip }) => vip), ...cluster.services.map(({ vip }) => vip.text)];
  const networks = listAnnouncedNetworks(context);
  const hasService = (network: string) => served.some((vip) => isInNetwork(vip, network));
  // The address of a larger network is only a sample, for which any service in that network stands.
  return listAnycastVips(context).filter(({ text }) => {
    const enclosing = networks.filter((network) => isInNetwork(text, network));
    return !served.includes(text) && !(enclosing.length > 0 && enclosing.every(hasService));
  });
}

/** Notes the sessions whose BFD the lab's router cannot answer. The real one would notice a failure sooner. */
function noteUnansweredBfd(lab: Lab, { notes }: DeriveContext): void {
  const sessions = (lab.bgp ?? []).flatMap(({ bfd, sessions = [] }) => (bfd ? [] : sessions));
  const isUnanswered = ({ director, routerAddress }: (typeof sessions)[number]) =>
    readRoutingHints(getNode(lab, director))?.neighbours.some(
      ({ address, hasInternalMultihopBfd }) => address === routerAddress && hasInternalMultihopBfd,
    );
  if (!sessions.some(isUnanswered)) return;
  for (const { name: service } of listServices(lab))
    notes.invent(undefined, {
      kind: 'setting',
      description:
        "the lab's router, which answers no multihop BFD of an internal neighbour, so the outages are those without BFD",
      remedy: 'if your router uses single-hop BFD too, add `direct` to the protocol',
      mayFail: { service, checks: ['fault.outage', 'failover.outage'] },
    });
}

/** FRR 10.3 does not connect while BFD is down, and a director with a dynamic neighbour starts BFD only once it is connected. */
function noteBfdDeadlock(lab: Lab, { notes }: DeriveContext): void {
  const sessions = (lab.bgp ?? []).flatMap(({ bfd, sessions = [] }) => (bfd ? sessions : []));
  if (!sessions.some(({ isDynamic, router }) => isDynamic && !getNode(lab, router).routing)) return;
  notes.invent(undefined, {
    kind: 'setting',
    description:
      "the lab's router, which waits for BFD before it connects again, while a director with a range of neighbours waits for that connection",
    remedy: 'to test with this router, name it in a `neighbor` statement',
    mayFail: 'cluster',
    followsFault: true,
  });
}

/** Notes the static routes that stay when a director fails, beside the VIPs whose routes its daemon withdraws. */
function noteStaticRoutes(lab: Lab, { notes }: DeriveContext): void {
  const domains = getRoutingDomains(lab);
  if (domains.every(isStatic)) return;
  for (const { name: vip, family, services } of domains.filter((domain) => isStatic(domain) && !domain.bfd))
    for (const service of services)
      notes.invent(undefined, {
        kind: 'route',
        to: `${vip}/${getHostPrefix(family)}`,
        description: `the lab's static route to ${vip}, which stays when a director fails`,
        mayFail: { service, checks: ['fault.outage', 'failover.outage'] },
      });
}

/** Lists the directors that lack a VIP of their peers. Only the owner knows whether that is an error, and says so in `loopbacks`. */
function listForeignVipGaps(context: DeriveContext) {
  const { directors } = context.cluster;
  const declared = context.nodes.flatMap(listLoopbackVips);
  // The error is then more likely in the file that has them.
  const replacements = directors.flatMap((one) =>
    listReplacedVips(one, directors).map(({ replacement }) => replacement),
  );
  return directors.flatMap((director) => {
    const { name, routing } = director;
    if (!routing) return [];
    const doubtful = listForeignVips(director, context).filter(
      ({ vip }) => ![...declared, ...replacements].includes(vip),
    );
    return doubtful.map(({ vip, reason }) => {
      const subject = `route ${vip} on ${name}`;
      const advice = `make the files agree, or add \`untested: ["${subject}"]\` to the lab file`;
      return [subject, `${toDisplayPath(routing.file.path)} ${reason}; ${advice}`] as const;
    });
  });
}

/** Lists the directors that have no router for a VIP of their peers. Their site may lack it on purpose. */
function listUnconnectedGaps(lab: Lab) {
  const domains = getRoutingDomains(lab).filter((domain) => !isStatic(domain));
  return domains.flatMap((domain) =>
    getDirectors(lab).flatMap((node) => {
      if (!node.routing || isOnSegments(node, domain.segments)) return [];
      const session = `${isBgp(domain) ? 'BGP neighbour' : 'OSPF link'} for IPv${domain.family}`;
      const vips = getDomainVips(lab, domain).filter((vip) => !node.routing?.foreignVips?.includes(vip));
      return vips.map((vip) => {
        const subject = `route ${vip} on ${node.name}`;
        const advice = `add one, or add \`untested: ["${subject}"]\` to the lab file`;
        const file = toDisplayPath(node.routing?.file.path ?? '');
        return [
          subject,
          `${file} has no ${session} that the lab can peer with, unlike the other directors; ${advice}`,
        ] as const;
      });
    }),
  );
}

/** Lists the addresses of VRRP that are on no link, so that only the directors' routing daemons can lead to them. */
function listMovingRouteGaps(lab: Lab) {
  const served = listServices(lab).map(({ vip }) => vip);
  const unserved = lab.vrrp
    .flatMap(({ routedAddresses = [] }) => routedAddresses)
    .filter((one) => !served.includes(one));
  return unserved.map((vip) => {
    const subject = `route ${vip}`;
    const text = 'the lab tests that VRRP moves this address, but not that routers learn the new route to it';
    return [subject, `${text}; to accept that, add \`untested: ["${subject}"]\` to the lab file`] as const;
  });
}

/** Finds the routing files, VIPs and neighbours that the lab does not test, and notes what it assumes about the others. */
export function reviewRouting(lab: Lab, context: DeriveContext): readonly FileFinding[] {
  const { cluster, notes, accepted } = context;
  const domains = getRoutingDomains(lab);
  const [first] = cluster.directors.flatMap(({ routing }) => routing ?? []);
  if (domains.some((domain) => isStatic(domain) && !domain.bfd && domain.members[1]))
    notes.warn(undefined, 'the loss of a director: no routing daemon tells the router');
  noteUnsupportedStatements({ ...context, nodes: lab.nodes });
  if (!first) return [];
  noteInventedVip(context);
  noteMissingLinks(lab, context);
  noteLearnedNetworks(context);
  noteUnansweredBfd(lab, context);
  noteBfdDeadlock(lab, context);
  if (hasGuesses(context.source)) noteStaticRoutes(lab, context);
  const toFindings = (gaps: readonly (readonly [subject: string, text: string])[]): FileFinding[] =>
    gaps
      .filter(([subject]) => !accepted.includes(subject))
      .map(([subject, text]) => ({ id: 'files.tested', subject, verdict: 'inconclusive', actual: notes.redact(text) }));
  const { name: program, title = program } = first.program;
  const routed = listServices(lab).flatMap(({ name, vip }) => {
    const domain = findRoutingDomain(lab, name);
    return domain ? { vip, domain } : [];
  });
  const listVips = (isAnnounced: boolean) => [
    ...new Set(routed.flatMap(({ vip, domain }) => (isStatic(domain) === isAnnounced ? [] : vip))),
  ];
  const [announced, unannounced] = [listVips(true), listVips(false)];
  noteRoutingDoubts(lab, announced, context);
  const version = first.hints.version ?? first.program.defaultVersion;
  // Blank nodes run what is installed on them, so the lab has chosen nothing.
  if (version && context.machines.length === 0) {
    const reason = first.hints.version ? ', because their files have its syntax' : '';
    notes.assume(undefined, `the directors run ${title} ${version}${reason}`);
  }
  const isSupplied = (vip: string, node: LabNode) =>
    routed.some((one) => one.vip === vip && one.domain.members.includes(node.name)) &&
    !node.isBlank &&
    ![node.claimedVips, listLoopbackVips(node)].flat().includes(vip);
  const assumed = announced.filter((vip) => getDirectors(lab).some((node) => isSupplied(vip, node)));
  const order = getDirectors(lab).some(({ loopbacks }) => loopbacks) ? ', after its own address' : '';
  const listOwners = (vip: string) => getDirectors(lab).filter((node) => isSupplied(vip, node));
  const describeOwners = (vip: string) => {
    const names = listOwners(vip).map(({ name }) => name);
    if (names.length === getDirectors(lab).length) return 'each director has';
    return `${formatList(names)} ${names.length > 1 ? 'have' : 'has'}`;
  };
  for (const [owners, vips] of groupBy(assumed, describeOwners))
    notes.assume(undefined, `${owners} ${formatList(vips)} on ${first.hints.source.device}${order}`);
  const proxy = cluster.directors.find((director) => director.proxy)?.proxy?.program;
  if (proxy && announced[0] && context.jobs.length === 0)
    notes.warn(undefined, `a withdrawal when only ${proxy} fails: no given file does that`);
  const [preferred] = domains
    .filter((domain) => isBabel(domain) && domain.members[1])
    .flatMap((one) => listNextHops(one));
  if (preferred)
    notes.invent(undefined, {
      kind: 'setting',
      description: `the lab's router prefers ${preferred}, because Babel uses only one next hop`,
    });
  const standbys = new Set(domains.filter((domain) => !isBabel(domain)).flatMap(listStandbys));
  const externalSites = announced.flatMap((vip) => listExternalSites(lab.nodes, vip));
  for (const { name } of cluster.directors.filter(({ name, routing }) => routing && standbys.has(name))) {
    const text = externalSites.includes(name)
      ? `the clients are at a site with internal BGP, so ${name} is only a standby for them`
      : `${name} is meant to be a standby: its routing file makes its route less preferred`;
    notes.assume(undefined, text);
  }
  for (const domain of domains) {
    const last = listStandbys(domain).filter((name) => !listNextHops(domain, listNextHops(domain)[0]).includes(name));
    if (last[0])
      notes.warn(
        undefined,
        `traffic through ${formatList(last)}, which only the loss of several directors would cause`,
      );
  }
  const file = toDisplayPath(first.file.path);
  const isRouterAddress = (address: string) =>
    lab.bgp?.some(({ sessions = [] }) => sessions.some(({ routerAddress }) => routerAddress === address));
  const families = routed.map(({ domain }) => domain.family);
  const unreached = listAllAnnouncedAddresses(cluster.directors)
    .filter(({ family }) => !families.includes(family))
    .map(({ text }) => text);
  const explainUnreached = (address: string) => {
    const owner = findNodeByAddress(lab, address);
    return owner
      ? `it is announced, but is also the address of ${owner.kind === 'realserver' ? 'a server' : owner.name}, so the lab does not use it as a VIP`
      : "the lab's routers have no session for that address family";
  };
  for (const [reason, addresses] of groupBy(announced.length > 0 ? unreached : [], explainUnreached))
    notes.warn(undefined, `${formatList(addresses)}: ${reason}`);
  const placeholders = [
    ...new Set(cluster.directors.flatMap(({ routing }) => routing?.hints.placeholders ?? [])),
  ].filter((network) => !routed.some(({ vip }) => isInNetwork(vip, network)));
  if (placeholders.length > 0)
    notes.warn(undefined, `${formatList(placeholders)}, which the export filter rejects by name`);
  const lacking = cluster.directors.flatMap(({ name, routing, derived }) =>
    (derived ? [] : (routing?.hints.neighbours ?? [])).flatMap(({ address }) =>
      parseAddress(address) && !findNodeByAddress(lab, address) && !isRouterAddress(address)
        ? `${address} of ${name}`
        : [],
    ),
  );
  if (lacking[0] && announced[0])
    notes.warn(undefined, `the session with the neighbour ${formatFirstItems(lacking, 4)}`);
  const hasOspfLink = cluster.directors.some(({ routing }) => routing?.hints.ospfLinks[0]);
  if (hasOspfLink && announced[0] && !lab.ospf?.[0])
    notes.warn(undefined, "OSPF: the lab's routers learn the VIPs by BGP");
  const explainUnserved = (vip: string) =>
    `the directors announce it, but the lab has no service there; declare one, or add \`untested: ["route ${vip}"]\``;
  const [unsupported] = cluster.directors.flatMap(({ routing }) => routing?.hints.unsupported ?? []);
  const explainUnannounced = (vip: string) => {
    const family = getAddressFamily(vip);
    const obstacle = findPeeringObstacle(cluster.directors, 'ospf', family) ?? unsupported;
    const generalReason = cluster.directors.every((director) => hasPeering(director, family))
      ? 'lvslab found no network in which its router can peer with the directors'
      : `not every director has a BGP neighbour or an OSPF link in the address family of ${vip}`;
    const reason = obstacle ? `${formatConfigLocation(obstacle.location)}: ${obstacle.text}` : generalReason;
    return `${reason}; the lab has a static route instead`;
  };
  const explainUnassigned = (vip: string) =>
    `no file that the lab applies at boot assigns it, so the lab has done that; give the file that does, or add \`untested: ["address ${vip}"]\` to the lab file`;
  const movingGaps = listMovingRouteGaps(lab);
  const taken = unreached.find((address) => findNodeByAddress(lab, address)?.kind === 'realserver');
  const unroutedReason = taken
    ? `${file} announces ${taken}, but that is also the address of a server, so the lab does not use it as a VIP`
    : `${file} announces no address of a service that the lab tests`;
  const idleReason =
    lab.vrrp.length > 0
      ? `${title} runs, but a lab does not follow the routes of addresses that VRRP moves; the figures are for clients on the link of the VIP`
      : unroutedReason;
  return [
    ...toFindings(listUnservedVips(lab, context).map(({ text }) => [`route ${text}`, explainUnserved(text)])),
    ...toFindings(unannounced.map((vip) => [`route ${vip}`, explainUnannounced(vip)])),
    ...toFindings(listUnassignedVips(context).map((vip) => [`address ${vip}`, explainUnassigned(vip)])),
    ...toFindings(listForeignVipGaps(context)),
    ...toFindings(listUnconnectedGaps(lab)),
    ...toFindings(listAddressFileGaps(lab, context)),
    ...toFindings(listLinkSampleGaps(context)),
    ...toFindings(listMissingLinkGaps(lab, context)),
    ...toFindings(movingGaps),
    ...toFindings(routed[0] || movingGaps.length > 0 ? [] : [[program, idleReason]]),
  ];
}
