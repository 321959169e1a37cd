// Maps the statements of the user's files to the parts of the lab that they define.

import type { Lab } from '../../core/model/lab.ts';
import { areInSeparateClusters, findNodeByAddress, getNode } from '../../core/model/lookup.ts';
import type { UserFile } from '../../core/model/node.ts';
import { findListenerHints, getRequestKey, type ListenerHint } from '../../core/model/proxy.ts';
import { findServerNode, formatServerEndpoint } from '../../core/model/proxy-servers.ts';
import type {
  SourceAssignment,
  SourceDifference,
  SourceItem,
  SourceMap,
  SourceSection,
} from '../../core/model/source-map.ts';
import { maskConfigFiles } from '../../core/text/mask-config.ts';
import { maskCredentials, Redactor } from '../../core/text/secrets.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { readFileText, STAND_IN_PATH } from '../../nodes/base/node-config.ts';
import { tryReadConfigText } from '../../programs/common/files.ts';
import { parseLines } from '../../programs/common/lines.ts';
import { type ConfigLocation, toDisplayPath } from '../../programs/common/notes.ts';
import { type Block, flattenTree } from '../../programs/common/statements.ts';
import { listAssignments, quoteAssignment } from '../hosts/assignments.ts';
import type { ImportedDirector } from '../import/cluster.ts';
import type { DeriveContext, DerivedProxy } from './context.ts';
import { compareDirectors, createAnonymizer, createSessionAnonymizer, withoutRoutePreferences } from './differences.ts';

type Item = Omit<SourceItem, 'node'>;

/** The report has all of them. */
const MAX_LISTED_DIFFERENCES = 10;

function listVirtualServerItems({ config }: ImportedDirector, lab: Lab): readonly Item[] {
  return config.services.flatMap(({ location, vip, port, protocol, realServers, sorry }) => {
    const services = lab.services.flatMap((s) =>
      s.vip === vip.text && s.protocol === protocol && (s.port === port || port === 0) ? s.name : [],
    );
    const findServer = (address: string) => findNodeByAddress(lab, address)?.name ?? address;
    const items: Item[] = [{ kind: 'service', ...location, services }];
    for (const { address, statement, checkers } of realServers) {
      const server = findServer(address.text);
      items.push({ kind: 'server', ...statement.location, services, server });
      for (const checker of checkers) items.push({ kind: 'check', ...checker.statement.location, services, server });
    }
    if (sorry) items.push({ kind: 'server', ...sorry.location, services, server: findServer(sorry.address.text) });
    return items;
  });
}

function listVrrpItems({ config }: ImportedDirector, { cluster }: DeriveContext): readonly Item[] {
  return config.instances.map((own) => {
    const shared = cluster.sharedInstances.find(({ members }) => members.some(({ instance }) => instance === own));
    return { kind: 'instance', ...own.location, services: [], ...(shared && { instance: shared.name }) };
  });
}

function listProxyItems(proxy: DerivedProxy, lab: Lab): readonly Item[] {
  const { hints, node } = proxy;
  const routes = proxy.listeners.flatMap(({ port, protocol, routes: own }) =>
    own.flatMap((route) =>
      (lab.blackBoxServices ?? [])
        .filter((s) => s.vip === route.vip && s.port === port && s.protocol === protocol)
        .filter(({ request = {} }) => getRequestKey(request) === getRequestKey(route.request))
        .map(({ name }) => ({ ...route, port, protocol, name })),
    ),
  );
  const listListenerItems = (hint: ListenerHint): readonly Item[] => {
    const named = new Set(hint.rules.flatMap(({ requests }) => requests.map(getRequestKey)));
    const services = routes.flatMap(({ port, protocol, vip, request, name }) => {
      // Of several virtual hosts, one does not stand for another.
      const hosts = port === hint.port ? findListenerHints(hints, { port, protocol, address: vip }) : [];
      return hosts.includes(hint) && (!hosts[1] || named.has(getRequestKey(request))) ? name : [];
    });
    const rules = hint.rules.flatMap(({ location }): Item | [] =>
      location ? { kind: 'route', ...location, services } : [],
    );
    return [{ kind: 'service', ...hint.location, services }, ...rules];
  };
  const servers = hints.backends.flatMap((backend) =>
    backend.servers.flatMap((own): Item | [] => {
      if (!own.location) return [];
      const server = findServerNode(lab, own, node)?.name ?? own.host;
      // A response names only the node, which may have several servers of this backend.
      const isShared = backend.servers.some((other) => other.host === own.host && other.port !== own.port);
      const services = routes
        .filter((route) => route.protocol === own.protocol && route.backends.includes(backend.name))
        .filter((route) => !isShared || route.servers.includes(formatServerEndpoint(lab, own)))
        .map(({ name }) => name);
      return { kind: 'server', ...own.location, services, server };
    }),
  );
  return [...hints.listeners.flatMap(listListenerItems), ...servers];
}

/** The lab has been allowed to read every file that a statement is in. */
function readText(file: string, { notes }: DeriveContext): string {
  return notes.inputs.get(file) ?? tryReadConfigText(file, { allowOutside: true }) ?? '';
}

/** Lists the statements of all programs of a director. */
export function listStatements(
  { name, conf, config, routing, dpvsConf }: ImportedDirector,
  context: DeriveContext,
): Block {
  const flatFiles = [
    !conf && !config.manager && config.file,
    dpvsConf,
    ...(context.firewalls.get(name) ?? []).map(({ file }) => file),
  ];
  return [
    ...(conf ? config.tree : []),
    ...(config.manager?.tree ?? []),
    ...(routing?.tree ?? []),
    ...context.proxies.flatMap((proxy) => (proxy.node === name ? proxy.config.tree : [])),
    ...[...new Set(flatFiles)].flatMap((file) => (file ? parseLines(file, readText(file, context)) : [])),
  ];
}

/** Removes the times and counters that iptables-save writes, which no two directors share. The lines keep their numbers. */
function omitSaveDetails(text: string): string {
  if (!/^# Generated by \S+-save /m.test(text)) return text;
  return text.replaceAll(/^# (Generated by|Completed on) .*|\[\d+:\d+\]/gm, '');
}

/** Compares the files that have no statements, such as scripts and maps. They may be secret, so only a line number is given. */
function compareOtherFiles(lab: Lab, first: string, other: string, parsed: readonly string[]) {
  const anonymize = createAnonymizer(lab.nodes);
  const [ours = {}, theirs = {}] = [first, other].map((node) => getNode(lab, node).files);
  const getContent = (file: UserFile | undefined) => file?.external?.sha256 ?? file?.base64;
  return Object.keys({ ...ours, ...theirs }).flatMap((path): SourceDifference | [] => {
    const [a, b] = [ours[path], theirs[path]].map((file) => (file?.path === STAND_IN_PATH ? undefined : file));
    const file = (b ?? a)?.path;
    if (file === undefined || parsed.includes(toDisplayPath(file)) || getContent(a) === getContent(b)) return [];
    // The statements of a saved file are read from the running node.
    if (getNode(lab, other).isBlank && parsed.some((copy) => copy.endsWith(path))) return [];
    if (!a || !b) return { node: b ? other : first, file, line: 1, text: `is missing on ${b ? first : other}` };
    const [linesA = [], linesB = []] = [a, b].map((one) => anonymize(omitSaveDetails(readFileText(one))).split('\n'));
    const line = (a.external ?? b.external) ? 1 : 1 + [...linesB, undefined].findIndex((text, i) => text !== linesA[i]);
    return line > 0 ? { node: other, file, line, text: `differs from ${a.path} on ${first}` } : [];
  });
}

const SECTION_KEYWORDS = [
  'virtual_server',
  'virtual',
  'virtual6',
  'frontend',
  'backend',
  'listen',
  'upstream',
  'server',
];

function listSections(tree: Block): readonly SourceSection[] {
  return flattenTree(tree).flatMap(({ tokens, location: { file, line }, block }) => {
    if (!block || !SECTION_KEYWORDS.includes(tokens[0] ?? '')) return [];
    const lines = flattenTree(block).flatMap(({ location }) => (location.file === file ? location.line : []));
    return { file, line, lastLine: Math.max(line, ...lines), title: tokens.join(' ') };
  });
}

function noteDifferences({ files, differences }: SourceMap, { notes }: DeriveContext): void {
  for (const { file, line, text } of differences.slice(0, MAX_LISTED_DIFFERENCES)) {
    const statement = files.find(({ path }) => path === file)?.lines[line - 1]?.trim();
    notes.noteDifference({ file, line }, statement ? `\`${statement.replaceAll(/\s+/g, ' ')}\` ${text}` : text);
  }
  const rest = differences.length - MAX_LISTED_DIFFERENCES;
  if (rest > 0)
    notes.noteDifference(undefined, `${rest} more of the differences between the directors: see the report`);
}

function withDisplayPath<T extends ConfigLocation>(item: T): T {
  return { ...item, file: toDisplayPath(item.file) };
}

/** Lists the statements of the user's files that define a part of the cluster. */
export function listSourceItems(lab: Lab, context: DeriveContext): readonly SourceItem[] {
  const { directors } = context.cluster;
  const given = directors.filter(({ derived }) => !derived);
  const place = (node: string, ...lists: (readonly Item[])[]) =>
    lists.flat().map((item) => withDisplayPath({ node, ...item }));
  const all = [
    ...given.flatMap((d) => place(d.name, listVrrpItems(d, context), listVirtualServerItems(d, lab))),
    ...context.proxies
      .filter(({ node }) => !directors.some(({ name, derived }) => derived && name === node))
      .flatMap((proxy) => place(proxy.node, listProxyItems(proxy, lab))),
  ];
  return uniqueBy(all, JSON.stringify);
}

function listSourceAssignments({ hosts }: DeriveContext): readonly SourceAssignment[] {
  return [...hosts].flatMap(([node, host]) => {
    const assignments = listAssignments(host);
    const { redact } = new Redactor().scan([...new Set(assignments.map(({ file }) => file.text))]);
    return assignments.map(({ file, line, ...assignment }) => {
      const text = maskCredentials(redact(quoteAssignment({ ...assignment, file, line })));
      return { ...assignment, node, file: toDisplayPath(file.path), line: line.number, text };
    });
  });
}

/** Builds the source map of a lab, and notes how its directors differ. A derived backup has no files of the user's. */
export function buildSourceMap(lab: Lab, context: DeriveContext): SourceMap {
  const { directors } = context.cluster;
  const given = directors.filter(({ derived }) => !derived);
  const blocks = given.map((director) => ({ node: director.name, block: listStatements(director, context) }));
  const trees = [...blocks.map(({ block }) => block), ...context.proxies.map(({ config }) => config.tree)];
  const paths = [...new Set(flattenTree(trees.flat()).map(({ location }) => location.file))];
  const texts = paths.map((path) => readText(path, context));
  const { redact } = new Redactor().scan([...texts, ...context.notes.inputs.values()]);
  const masked = maskConfigFiles(texts.map((text) => text.trimEnd().split(/\r?\n/).map(redact)));
  const files = paths.map((path, i) => ({ path: toDisplayPath(path), lines: masked[i] ?? [] }));
  const sourceLines = new Map(paths.map((path, i) => [path, texts[i]?.split('\n')]));
  const readLine = ({ file, line }: ConfigLocation) => sourceLines.get(file)?.[line - 1]?.trim();
  const configured = blocks
    .filter(({ block }) => block[0])
    .map(({ node, block }) => ({ node, block: withoutRoutePreferences(lab, block) }));
  const differences = configured.flatMap((other) => {
    const first = configured.find(({ node }) => !areInSeparateClusters(lab, node, other.node));
    if (!first || first === other) return [];
    return [
      ...compareDirectors(first, other, createSessionAnonymizer(lab), readLine).map(withDisplayPath),
      ...compareOtherFiles(lab, first.node, other.node, paths.map(toDisplayPath)),
    ];
  });
  const items = listSourceItems(lab, context);
  const sections = uniqueBy(listSections(trees.flat()), ({ file, line }) => `${file}:${line}`).map(withDisplayPath);
  const assignments = listSourceAssignments(context);
  const map = { files, items, sections, differences, ...(assignments.length > 0 && { assignments }) };
  noteDifferences(map, context);
  return map;
}
