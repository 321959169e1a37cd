// What directors without VRRP need: the services on their routed VIPs, their routing files, and the loss of one.

import { readRoutingHints } from '../../cluster/provision/routing.ts';
import { extendNode } from '../../cluster/stand-ins.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findRoute,
  getDomainVips,
  getNode,
  getRoutingDomains,
  listLoopbackVips,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { listNearestDirectors, listNeighbours } from '../../core/model/routing-graph.ts';
import { isStatic } from '../../core/model/routing-protocols.ts';
import { type Address, formatEndpoint, getHostRange, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { toUserFile } from '../../programs/common/config-folder.ts';
import { listDeclaredAddresses, listDeclaredVips, refusesConfigErrors } from '../declarations.ts';
import { listHostAddresses, listLoopbackAssignments, namesAddressAtBoot } from '../hosts/host.ts';
import { getJobSource } from '../hosts/jobs.ts';
import {
  DEFAULT_VIPS,
  isKnownTo,
  listBoundAddresses,
  listLoneVips,
  listReplacedVips,
  listRoutedVips,
  listSpreadVips,
} from '../import/anycast.ts';
import type { ImportedDirector } from '../import/cluster.ts';
import type { Definition, DeriveContext, Topology } from './context.ts';
import { buildIncludeStandIns } from './missing-files.ts';
import { withStandInRoutes } from './route-sources.ts';
import { withRouterIdDevice, withVrf } from './routing-devices.ts';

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
    [...Object.values(DEFAULT_VIPS), ...samples].includes(text) && declared.length > 0 && !declared.includes(text);
  const candidates = [
    ...listRoutedVips(cluster.directors, isAnnounced),
    ...loopbacks.flatMap((text) => parseAddress(text) ?? []),
  ];
  return uniqueBy(candidates, ({ text }) => text)
    .filter((vip) => !floating.includes(vip.text) && !isNeedlessGuess(vip))
    .filter((vip) => !findNodeByAddress({ nodes }, vip.text) && (isAnnounced || hasRoute(vip)));
}

/**
 * Lists the announced addresses that nothing on any mirrored director assigns at boot. On the machines, a health check or
 * a file that was not given does. If one director has such an address, the others should too. A host whose files describe
 * `lo`, and have no script for the address, really lacks it.
 */
export function listUnassignedVips(context: DeriveContext): readonly string[] {
  const { cluster, hosts, jobs } = context;
  const isDescribed = ({ name, config, conf, routing }: ImportedDirector, vip: string) => {
    const host = hosts.get(name);
    if (!host || !routing || conf || config.services.length > 0) return true;
    const isInRoutingFile = routing.hints.addresses.some(({ address }) => parseSubnet(address)?.address.text === vip);
    const describesLoopback = host.interfaces.some((link) => link.dev === 'lo');
    const isScripted = listHostAddresses(host, routing.hints.source.device).some(({ text }) => text === vip);
    const isAddedByJob = jobs.some(
      (job) =>
        job.node === name &&
        job.isRunning &&
        listLoopbackAssignments(getJobSource(job)).some(({ text }) => text === vip),
    );
    return isInRoutingFile || isAddedByJob || namesAddressAtBoot(host, vip) || (describesLoopback && !isScripted);
  };
  return listAnycastVips(context)
    .map(({ text }) => text)
    .filter((vip) => !cluster.directors.some((director) => isDescribed(director, vip)));
}

/** The port of the web server that stands in for whatever a routing file announces. */
const STAND_IN_PORT = 80;

/** Derives a service on each announced address of directors that have nothing else to serve. */
export function deriveAnycastProbes(
  context: DeriveContext,
  servedVips: readonly string[],
): readonly Definition<'services'>[] {
  const vips = listAnycastVips(context)
    .map(({ text }) => text)
    .filter((vip) => !servedVips.includes(vip));
  // Without a virtual server, the kernel beside DPVS has no addresses, so neither this server nor a session can work.
  const isIdleDpvs = servedVips.length === 0 && context.cluster.directors.some(({ config }) => config.driver);
  if (vips.length > 0)
    context.notes.invent(undefined, {
      kind: 'program',
      name: 'responder',
      description: `the service on ${formatList(vips)}, by a web server on each director`,
      ...(isIdleDpvs && { mayFail: 'cluster' }),
    });
  const [file] = context.cluster.directors.flatMap(({ routing, config }) => routing?.file.path ?? config.file);
  return vips.map((vip, i) => ({
    section: 'services',
    name: `anycast${i + 1}`,
    subject: `tcp ${formatEndpoint(vip, STAND_IN_PORT)}`,
    value: { vip, port: STAND_IN_PORT, app: 'http' },
    probePort: STAND_IN_PORT,
    ...(file && { location: { file, line: 1 } }),
  }));
}

/** Returns a director with the files that its routing file includes, and with empty ones for those that are missing. */
export function withRoutingFiles(node: LabNode, director: ImportedDirector, context: DeriveContext): LabNode {
  const { routing } = director;
  if (!routing) return hasKniVip(director) ? withKernelVips(node, director, context) : node;
  const included = Object.fromEntries([...routing.included].map(([path, file]) => [path, toUserFile(file)]));
  const files = { ...buildIncludeStandIns(routing.hints.missingIncludes ?? []), ...included };
  const foreignVips = [...new Set(listForeignVips(director, context).map(({ vip }) => vip))];
  const enabledProtocols = enableDormantProtocols(node, director, context);
  const { program, file } = routing;
  const predecessor = program.findPredecessor?.(file);
  if (predecessor)
    context.notes.invent(undefined, {
      kind: 'program',
      name: program.name,
      description: `${predecessor}, which the files seem to be for, by ${program.title} with its defaults; a reload is not tested`,
    });
  const given = director.derived ? { program: program.name, file: toUserFile(file) } : node.routing;
  const own = given && {
    ...given,
    ...(predecessor && { predecessor }),
    ...(routing.vipDevice && { vipDevice: routing.vipDevice }),
    ...(routing.learnedNetworks && { learnedNetworks: routing.learnedNetworks }),
    ...(foreignVips.length > 0 && { foreignVips }),
    ...(enabledProtocols.length > 0 && { enabledProtocols }),
  };
  const routed: LabNode = {
    ...node,
    ...(own && { routing: own }),
    ...(!refusesConfigErrors(context.file, node.name) && { allowsConfigErrors: true }),
  };
  const supplied = withStandInRoutes(routed, director, listAnycastVips(context), context);
  const equipped = withVrf(withRouterIdDevice(supplied, director, context), director, context);
  return withKernelVips(extendNode(equipped, { files }), director, context);
}

/** A script may pass the command in a variable, so the words need not be on one line. */
function mayEnableProtocol(script: string): boolean {
  return /\bbirdc/.test(script) && /\benable\b/.test(script);
}

/**
 * Returns the protocols that the lab enables in place of a health check. One that only some directors disable is an error.
 * The others may be one too, so the lab cannot pass.
 */
function enableDormantProtocols(
  node: LabNode,
  { routing, config }: ImportedDirector,
  { cluster, notes, plans, hosts, jobs }: DeriveContext,
) {
  const ownJobs = jobs.filter((job) => job.node === node.name);
  const runningJobs = ownJobs.filter(({ isRunning }) => isRunning);
  if (runningJobs.map(getJobSource).some(mayEnableProtocol)) return [];
  const files = { ...node.files, ...plans.get(node.name)?.extension.files };
  const scripts = Object.keys(files).filter((path) => mayEnableProtocol(readFileText(files[path])));
  // A host's folder can have a script that only a service of its own starts.
  const { copied = [], used = [] } = hosts.get(node.name) ?? {};
  const isUnused = (path: string) => copied.some((file) => file.target === path && !used.includes(file));
  const isIdle = (path: string) => {
    const callers = ownJobs.filter((job) => job.files.some(({ target }) => target === path));
    return callers.length > 0 ? callers.every(({ isRunning }) => !isRunning) : isUnused(path);
  };
  const commands = [readFileText(node.setup), ...config.programs.map(({ statement }) => statement.tokens.join(' '))];
  if (!scripts.every(isIdle) || commands.some(mayEnableProtocol)) return [];
  const [idleScript] = scripts;
  const protocols = (routing?.hints.dormantProtocols ?? []).filter(({ role }) =>
    cluster.directors.every((other) => other.routing?.hints.dormantProtocols?.some((one) => one.role === role)),
  );
  for (const { name, location } of protocols) {
    const subject = `protocol ${name}`;
    const text = idleScript
      ? `${subject} is disabled and the lab does not run ${idleScript}, so it has enabled the protocol itself`
      : `${subject} is disabled and no given file enables it, so the lab has done that`;
    const remedy = idleScript ? 'use blank nodes to run that script' : 'give the script that enables it';
    const alternatives = idleScript ? remedy : `remove \`disabled\`, ${remedy}`;
    notes.omit(location, text, subject, `${alternatives}, or add \`untested: ["${subject}"]\` to the lab file`);
    notes.invent(location, {
      kind: 'setting',
      description: `the lab's guess that something enables the disabled protocol ${name} whenever the daemon starts`,
      remedy: idleScript ? `use blank nodes to run ${idleScript}` : 'give the script that does',
      mayFail: 'cluster',
    });
  }
  return protocols.map(({ name }) => name);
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

/**
 * Lists the VIPs of other directors that the lab does not expect a director to announce, each with the reason. A director that
 * has such an address has only forgotten to announce it.
 */
export function listForeignVips(director: ImportedDirector, context: DeriveContext) {
  const { directors } = context.cluster;
  const replaced = listReplacedVips(director, directors).map(({ vip, replacement }) => ({
    vip,
    reason: `has ${replacement} instead, which no other director announces`,
  }));
  const lacking = directors
    .filter((other) => other !== director)
    .flatMap((other) =>
      listLoneVips(other, directors).map(({ text }) => ({
        vip: text,
        reason: `does not name ${text}, which only ${other.name} announces`,
      })),
    );
  const spread = listSpreadVips(director, directors).map(({ text }) => ({
    vip: text,
    reason: `cannot announce ${text}, because ${director.name} has other VIPs instead`,
  }));
  const declared = listLoopbackVips(getNode(context, director.name));
  // A lab file that gives a director some VIPs has said which ones it has.
  const undeclared = (declared.length > 0 ? context.nodes.flatMap(listLoopbackVips) : [])
    .filter((text) => !isKnownTo(director, { text }))
    .map((vip) => ({ vip, reason: `does not name ${vip}, which is in the \`loopbacks\` of other directors` }));
  const { hostAddresses = [], hints } = director.routing ?? {};
  const assigned = [
    ...declared,
    ...hostAddresses.map(({ text }) => text),
    ...(hints?.addresses ?? []).map(({ address }) => parseSubnet(address)?.address.text),
  ];
  return [...replaced, ...lacking, ...spread, ...undeclared].filter(({ vip }) => !assigned.includes(vip));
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

/** Returns whether a static route of the lab stands in for a director's daemon. Its faults would then show those of another cluster. */
export function hasStandInRoute(lab: Lab, node: LabNode): boolean {
  const domains = getRoutingDomains(lab).filter(({ members }) => members.includes(node.name));
  return node.routing !== undefined && domains.length > 0 && domains.every((domain) => isStatic(domain) && !domain.bfd);
}
