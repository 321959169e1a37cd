// A rollout changes only the user's files. The stand-ins of either version are there from the start.

import { mapVersions, type Versions } from '../core/model/change.ts';
import type { Lab } from '../core/model/lab.ts';
import { getDirectors, getNode, getNodeAddresses, getRoutingDomains } from '../core/model/lookup.ts';
import type { Interface, LabNode, Page, UserProgram } from '../core/model/node.ts';
import { listNextHops } from '../core/model/routing-protocols.ts';
import { FIREWALL_FOLDER } from '../core/model/user-files.ts';
import { formatEndpoint } from '../core/net/cidr.ts';
import { formatList } from '../core/text/format.ts';
import { listGroups, uniqueBy } from '../core/util/lists.ts';
import { memoize } from '../core/util/memoize.ts';
import { STAND_IN_PATH } from '../nodes/base/node-config.ts';
import { FRR } from '../programs/frr/domain.ts';
import { FRR_RELOAD_PACKAGE } from '../programs/frr/frr-conf.ts';
import { listKernelFeatures } from './provision/kernel-requirements.ts';
import { describeStandIn, getPageKey } from './stand-ins.ts';

function getName({ name }: { readonly name: string }): string {
  return name;
}

/** Returns why one lab cannot run both versions, if it cannot. */
export function explainDifferentMachines(labs: Versions<Lab>): string | undefined {
  const listNames = (lab: Lab) => getDirectors(lab).map(getName);
  const names = mapVersions((version) => formatList(listNames(labs[version]).sort()));
  if (names.old !== names.new) return `the directors were ${names.old}, and are now ${names.new}`;
  const describeLink = ({ name, addresses, segment }: Interface) => `${name} (${addresses[0]?.address ?? segment})`;
  for (const { name } of getDirectors(labs.old)) {
    const links = mapVersions((version) => formatList(getNode(labs[version], name).interfaces.map(describeLink)));
    if (links.old !== links.new) return `${name} had ${links.old}, and now has ${links.new}`;
  }
  return undefined;
}

/** Returns both versions with the nodes, servers and stand-ins of both. */
export const withSharedStandIns = memoize((labs: Versions<Lab>): Versions<Lab> => {
  const both = [labs.old, labs.new];
  const nodes = listGroups([...labs.old.nodes, ...labs.new.nodes], getName);
  return mapVersions((version) => ({
    ...labs[version],
    segments: uniqueBy([...labs.old.segments, ...labs.new.segments], getName),
    preparedServices: both.flatMap(({ services }) => services),
    nodes: nodes.map(([old, current = old]) => mergeNode(version === 'old' ? old : current, [old, current], both)),
  }));
});

function mergeNode(own: LabNode, pair: readonly [LabNode, LabNode], labs: readonly Lab[]): LabNode {
  // A blank node gets no stand-ins.
  if (own.isBlank) return own;
  const collect = <T>(list: (node: LabNode) => readonly T[] | undefined) => pair.flatMap((node) => list(node) ?? []);
  const unite: typeof collect = (list) => uniqueBy(collect(list), JSON.stringify);
  const isRule = (command: string) => command.includes(FIREWALL_FOLDER);
  const isDerived = labs.every(({ sourceMap }) => sourceMap);
  const reloadsFrr = own.routing?.program === FRR && pair[0].routing?.file.base64 !== pair[1].routing?.file.base64;
  const mergeProgram = (same: readonly UserProgram[]): UserProgram | [] => {
    const last = same.at(-1);
    const mine = same.find((program) => own.programs?.includes(program));
    const program = last?.isStandIn || (!mine && isDerived && !last?.configPaths) ? last : mine;
    if (!program) return [];
    // A restart must not wait for a port that only the other version has.
    return { ...program, ready: program.ready.filter((one) => same.every(({ ready }) => ready.includes(one))) };
  };
  const pages = unite((node) => node.pages);
  const programs = collect((node) => node.programs);
  const lists = {
    standIns: unite((node) => node.standIns),
    pageTexts: unite((node) => node.pageTexts),
    pages: isDerived ? listGroups(pages, getPageKey).map(mergePages) : [],
    packages: unite((node) => [...(node.packages ?? []), ...(reloadsFrr ? [FRR_RELOAD_PACKAGE] : [])]).sort(),
    programs: listGroups(programs, getName).flatMap(mergeProgram),
    preparation: [
      // With a preparation, a director has the privileges that any script needs.
      ...(own.kind === 'director' ? [':'] : []),
      ...unite((node) => node.preparation).filter((command) => !isRule(command)),
      ...(own.preparation ?? []).filter(isRule),
    ],
  };
  const standInFiles = unite((node) => Object.entries(node.files).filter(([, { path }]) => path === STAND_IN_PATH));
  return {
    ...own,
    ...Object.fromEntries(Object.entries(lists).filter(([, items]) => items[0])),
    serve: unite((node) => node.serve),
    needs: unite((node) => labs.flatMap((lab) => listKernelFeatures(lab, node))),
    carrier: pair.some(({ carrier }) => carrier),
    ...(pair.some(({ hasFirewall }) => hasFirewall) && { hasFirewall: true }),
    files: { ...Object.fromEntries(standInFiles), ...own.files },
  };
}

/** A server keeps its status, but its page may well have the texts that both versions look for. */
function mergePages([first, second]: readonly [Page, ...Page[]]): Page {
  if (typeof first.content !== 'string' || typeof second?.content !== 'string' || first.content === second.content)
    return first;
  return { ...first, content: [first.content, second.content].filter(Boolean).join('\n') };
}

/** Lists the stand-ins of the new version only. Nothing shows that the real machines have what they stand for. */
export function listNewStandIns(labs: Versions<Lab>): readonly string[] {
  const standIns = mapVersions((version) => {
    const { nodes, services, sourceMap, scriptObservation, proxyObservations = [] } = labs[version];
    const getHost = (node: LabNode) => node.hostnames?.[0] ?? getNodeAddresses(node)[0] ?? node.name;
    const servers = [
      ...services.flatMap(({ realServers }) => realServers.map(({ address, port }) => formatEndpoint(address, port))),
      ...nodes.flatMap((node) =>
        [...(node.standIns ?? []), ...node.serve.map(({ port }) => ({ port, address: undefined }))].flatMap(
          ({ port, address = getHost(node) }) => (port ? formatEndpoint(address, port) : []),
        ),
      ),
    ];
    const all = [
      ...servers.map((server) => `a server at ${server}`),
      ...nodes.flatMap(({ pages = [] }) => pages.map(({ path, status }) => `the page ${path} with status ${status}`)),
      ...nodes.flatMap(({ files }) => Object.keys(files).filter((path) => files[path]?.path === STAND_IN_PATH)),
      ...proxyObservations.flatMap(({ files, names }) => [...Object.keys(files), ...names]),
      ...(scriptObservation?.standIns ?? []).map((standIn) => describeStandIn(standIn).replace(/, by .*/, '')),
    ];
    return sourceMap ? all : [];
  });
  return [...new Set(standIns.new)].filter((standIn) => !standIns.old.includes(standIn));
}

/** Orders directors so that restarting them one at a time moves a VIP as little as possible. */
export function sortBackupsFirst({ vrrp }: Lab, directors: readonly string[]): readonly string[] {
  const getPriority = (name: string) =>
    Math.max(0, ...vrrp.flatMap((v) => v.members.find((m) => m.node === name)?.priority ?? []));
  return directors.toSorted((a, b) => getPriority(a) - getPriority(b));
}

/** Lists the directors in the order of a rollout: the one that carries the traffic comes last. */
export function listRolloutOrder(lab: Lab): readonly string[] {
  const nextHops = getRoutingDomains(lab).flatMap((domain) => listNextHops(domain));
  const names = getDirectors(lab).map(getName).reverse();
  const nextHopsLast = names.sort((a, b) => Number(nextHops.includes(a)) - Number(nextHops.includes(b)));
  return sortBackupsFirst(lab, nextHopsLast);
}
