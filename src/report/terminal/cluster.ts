// Describes a lab in its user's terms.

import { basename, dirname } from 'node:path';
import { findDaemon } from '../../cluster/daemons.ts';
import { listNodePrograms } from '../../cluster/faults/enumerate.ts';
import type { Mode } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getRealServerName } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { BlackBoxService, Service } from '../../core/model/service.ts';
import { isVirtualService } from '../../core/model/service.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import type { InputRole } from '../../core/model/user-files.ts';
import { modes } from '../../core/modes/index.ts';
import { formatFirstItems, formatList } from '../../core/text/format.ts';
import { groupBy, listGroups } from '../../core/util/lists.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { getProgramTitle, PROGRAMS } from '../../programs/index.ts';
import type { Report } from '../../verify/results/history.ts';
import {
  formatServiceAddress,
  hasGeneratedName,
  isImported,
  listStandInServers,
} from '../../verify/steps/step-names.ts';

const MODE_TITLES: Readonly<Record<Mode, string>> = {
  dr: 'direct routing',
  nat: 'NAT',
  tun: 'tunnelling',
  fnat: 'Full-NAT',
};
const MAX_NAMES = 3;

/** Returns a text such as `keepalived 2.3.3`, without the parts of a version that only Debian uses. */
function describeProgram({ nodes }: Report, node: LabNode, program: string): string {
  const software = nodes.find(({ name }) => name === node.name)?.software ?? [];
  const version = software.find((line) => line.startsWith(program))?.match(/ (?:\d+:)?([^\s+~-]+)/)?.[1];
  return [getProgramTitle(program), version ?? []].flat().join(' ');
}

function formatNames(names: readonly string[]): string {
  return names.length > MAX_NAMES ? formatFirstItems(names, MAX_NAMES - 1) : formatList(names);
}

/** Returns a text such as `Kernel LVS 6.12 and keepalived 2.3.3`. */
function describeDirector(lab: Lab, report: Report, node: LabNode): string {
  const { driver = node.driver ?? '', kernelVersion = '' } = report.nodes.find(({ name }) => name === node.name) ?? {};
  const hasDataPlane = getDriver(node).dataPlane !== undefined;
  const kernelRelease = /^\d+\.\d+/.exec(kernelVersion)?.[0] ?? '';
  const balancer = hasDataPlane ? driver : `Kernel LVS ${kernelRelease}`.trim();
  const hasTable = lab.services.length + lab.snat.length > 0;

  const running = listNodePrograms(lab, node).map((name) => (name === 'zebra' ? 'frr' : name));
  const isUsersProgram = (name: string) => node.programs?.some((one) => one.name === name && !one.isStandIn);
  const programs = PROGRAMS.filter(({ name }) => running.includes(name))
    .filter(({ name, role }) => role !== 'proxy' || isUsersProgram(name))
    // The keepalived that loads the table of an ipvsadm script is the lab's.
    .filter(({ name }) => name !== KEEPALIVED || node.keepalived !== undefined || !isImported(lab))
    // DPVS comes with a keepalived of its own.
    .filter(({ role }) => !hasDataPlane || role === 'router')
    .map(({ name }) => describeProgram(report, node, name));
  const daemons = running.filter(isUsersProgram).flatMap((name) => findDaemon(name)?.title ?? []);
  return formatList([...(hasTable ? [balancer] : []), ...programs, ...daemons]) || 'Your programs';
}

/** Names the versions that the lab has chosen itself. They would otherwise seem to be the default, or be missing for a server. */
function describeVersionSwitches({ proxyObservations = [] }: Lab): readonly string[] {
  const switches = proxyObservations.flatMap(({ node, program, fallback }) =>
    fallback?.version ? { node, software: `${getProgramTitle(program)} ${fallback.version}` } : [],
  );
  return listGroups(switches, ({ software }) => software).map((same) => {
    const nodes = formatNames(same.map(({ node }) => node));
    return `The lab has switched to ${same[0].software} on ${nodes}, because its default rejects your files.`;
  });
}

/** Names the driver and the programs, as in `Kernel LVS 6.12 and keepalived 2.3.3 on lb1 and lb2.` */
export function describeSoftware(lab: Lab, report: Report): string {
  const groups = groupBy(getDirectors(lab), (node) => describeDirector(lab, report, node));
  const sentences = [...groups].map(([text, nodes]) => `${text} on ${formatNames(nodes.map(({ name }) => name))}.`);
  const switches = describeVersionSwitches(lab);
  if (sentences.length === 0) return [`Lab ${lab.name}.`, ...switches].join(' ');
  sentences.push(...switches);
  if (listStandInServers(lab).length > 0) sentences.push('The servers are stand-ins.');
  return sentences.join(' ');
}

/** `--verbose` lists them all. */
const MAX_UNAPPLIED_FILES = 3;

/** Returns whether a file's path names its node, or ends like the path at which the file is installed. */
function showsRole({ file, role }: InputRole): boolean {
  const folders = dirname(file).split('/');
  if (folders.some((folder) => role.endsWith(` on ${folder}`))) return true;
  return role.includes(`/${folders.at(-1)}/${basename(file)} on `);
}

/** More files than this are described together if they are installed in one folder. */
const MAX_FILES_OF_FOLDER = 2;

/** Replaces the path in a role by its folder, if the file keeps its name there. */
function toFolderRole({ file, role }: InputRole): string {
  const suffix = `/${basename(file)} on `;
  return role.startsWith('/') && role.includes(suffix) ? `in ${role.replace(suffix, ' on ')}` : role;
}

/** Says what has become of the user's files, unless a path such as `lb1/keepalived.conf` says it. */
export function describeRoles(roles: readonly InputRole[]): string | undefined {
  const isOfItsHost = ({ file, role }: InputRole) =>
    roles.some(({ file: folder, host }) => host && file.startsWith(`${folder}/`) && role.endsWith(` on ${host.name}`));
  const isObvious = (input: InputRole) => !input.host && (showsRole(input) || isOfItsHost(input));
  const byFolder = groupBy(roles, toFolderRole);
  const describe = (input: InputRole) => {
    const { file, role, host } = input;
    const folderRole = toFolderRole(input);
    if (!host) return (byFolder.get(folderRole)?.length ?? 0) > MAX_FILES_OF_FOLDER ? folderRole : role;
    return basename(file) === host.name ? host.description : `${host.name}, ${host.description}`;
  };
  const groups = listGroups(
    roles.filter((role) => !isObvious(role)),
    describe,
  );
  const lines = groups.map((own) => {
    const each = own[0].host && own.length > 1 ? 'each ' : '';
    return `${formatNames(own.map(({ file }) => file))}: ${each}${describe(own[0])}.`;
  });
  return [...lines, ...describeUnappliedFiles(roles)].join(' ') || undefined;
}

/** Names the first few files that have no effect, and their hosts unless all have them. */
function describeUnappliedFiles(roles: readonly InputRole[]): readonly string[] {
  const hosts = roles.flatMap(({ host }) => host ?? []);
  const files = [...new Set(hosts.flatMap(({ unappliedFiles }) => unappliedFiles))];
  const items = files.map((file) => {
    const names = hosts.filter(({ unappliedFiles }) => unappliedFiles.includes(file)).map(({ name }) => name);
    return names.length < hosts.length ? `${file} on ${formatNames(names)}` : file;
  });
  return items.length > 0 ? [`Not applied: ${formatFirstItems(items, MAX_UNAPPLIED_FILES)}.`] : [];
}

/** Returns a heading such as `10.0.0.100:80  direct routing to rs1 and rs2`. */
export function describeService(lab: Lab, service: Service): string {
  const name = hasGeneratedName(service) ? '' : ` (${service.name})`;
  const address = `${formatServiceAddress(service)}${name}`;
  if (!isVirtualService(service)) {
    const { backends = [], servers = backends } = service as BlackBoxService;
    // Without a proxy, the directors are their own real servers.
    const relation = isImported(lab) && !lab.proxies ? 'served by' : 'proxied to';
    return servers.length > 0 ? `${address}  ${relation} ${formatNames(servers)}` : address;
  }
  const isEmulated = modes[service.mode].needsLips && getDirectors(lab).every((node) => !getDriver(node).dataPlane);
  const mode = `${isEmulated ? 'emulated ' : ''}${MODE_TITLES[service.mode]}`;
  return `${address}  ${mode} to ${formatNames(service.realServers.map(getRealServerName))}`;
}
