// Completes a lab file from its directors' files. The result passes through the same resolver as a lab that is written by hand.

import { basename, resolve } from 'node:path';
import { listNodePrograms } from '../../cluster/faults/enumerate.ts';
import { describeSupply, extendNode, withSupplies } from '../../cluster/stand-ins.ts';
import type { Diagnostic } from '../../core/errors/diagnostic.ts';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  getDirectors,
  getLinks,
  getNode,
  type Link,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Caveats, FileFinding, ProxyTimers } from '../../core/model/user-files.ts';
import { formatEndpoint, parseAddress } from '../../core/net/cidr.ts';
import { parseDuration } from '../../core/net/duration.ts';
import { formatList } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { tryStat } from '../../core/util/safe-read.ts';
import { ConfigFolder } from '../../programs/common/config-folder.ts';
import { tryReadConfigText } from '../../programs/common/files.ts';
import { formatConfigLocation, formatImportWarning, ImportNotes, toDisplayPath } from '../../programs/common/notes.ts';
import { flattenTree, formatLabDuration, hasNoBreakSpace } from '../../programs/common/statements.ts';
import { CUSTOM_BUILD_DRIVER } from '../../programs/drivers/index.ts';
import { detectProgram, PROXY_PROGRAMS } from '../../programs/index.ts';
import { readIpvsadmRules } from '../../programs/ipvs/read-rules.ts';
import { includesAddress, type VirtualServerConfig } from '../../programs/keepalived/config-model.ts';
import { preprocessConfig } from '../../programs/keepalived/preprocessor.ts';
import { createEmptyConfig, readDirectorConfig } from '../../programs/keepalived/read-director.ts';
import type { FirewallMark } from '../../programs/keepalived/read-endpoints.ts';
import { readRulesets } from '../../programs/netfilter/read.ts';
import { getImportFolder } from '../discovery.ts';
import { readRoutingFiles } from '../import/anycast.ts';
import {
  buildCluster,
  type Cluster,
  type DirectorSource,
  findUnusedName,
  listBackendHosts,
  listServers,
  readPeer,
  readProxy,
} from '../import/cluster.ts';
import { derivePeerConfigs } from '../import/derive-peers.ts';
import type { MachineFacts } from '../import/facts.ts';
import { LabErrors, validateSchema } from '../load.ts';
import { resolveLab, resolveTopology } from '../resolve/lab.ts';
import { listLinkSubnets } from '../resolve/links.ts';
import type { LabOverrides, ReferencedFileReader, Resolver } from '../resolve/resolver.ts';
import { listRoutingKeys } from '../resolve/routing.ts';
import type { LabSource } from '../source.ts';
import { findUnsuppliedServers, planBackends } from './backends.ts';
import {
  type DeriveContext,
  type DerivedEntry,
  type Entry,
  isGuessedLink,
  isMapping,
  type ScriptPlan,
  toEntries,
} from './context.ts';
import { findFirewallDoubts, findUnloadableRules, withFirewall } from './firewall.ts';
import { withMailServers } from './mail.ts';
import {
  deriveDirectorKeys,
  listBfdDependencies,
  withBalancerFiles,
  withBfdPeers,
  withResponder,
  withServerPorts,
} from './nodes.ts';
import { deriveProxyServices, findUnreachedBackends, listProxies, toUserProxy, withProxy } from './proxies.ts';
import {
  deriveAnycastProbes,
  findVipDoubts,
  reviewRouting,
  withAssumedMasquerading,
  withRoutingFiles,
} from './routing.ts';
import { withDependencySteps, withDerivedScenario } from './scenario.ts';
import { findStandInDoubts, getStandInPath, planScripts, withNamedInputs } from './scripts.ts';
import { deriveProbeServices, deriveSnatRules, deriveVirtualServices } from './services.ts';
import { addStageRoutes } from './stages.ts';
import { deriveInstances, findLinkDoubts, findLoneInstances } from './vrrp.ts';

/** How a lab may read the configuration files that it names. */
export interface FileAccess {
  /** Returns the absolute path of a file, or why the lab may not read it. */
  readonly locate: (name: string) => Result<string, string>;
  /** The same for a file of any kind, which may also be next to one of these configuration files. */
  readonly locateInput: (name: string, configs: readonly string[]) => Result<string, string>;
  readonly allowOutside: boolean;
}

/** Per kind. More would bury the verdict. */
const MAX_CAVEATS = 30;

/** What a service's files cannot say, or only suggest. The lab file overrides these keys instead of asserting them. */
const OWN_KEYS: readonly string[] = ['app', 'request', 'response', 'servers', 'inside', 'outside'];

/** Returns whether a lab's services, instances and scenario come from its directors' files. */
function derivesFromFiles(file: unknown): file is Entry {
  if (!isMapping(file) || file['from_files'] === false) return false;
  const directors = toEntries(file['nodes'])
    .map(([, node]) => node)
    .filter((node) => node['kind'] === 'director');
  const isDescribed =
    file['vrrp'] ?? file['scenario'] ?? toEntries(file['services']).some(([, service]) => service['mode']);
  const keys = [...PROXY_PROGRAMS.map(({ name }) => name), 'ipvsadm', 'backup_of', 'firewall'];
  const hasOtherFiles = toEntries(file['nodes']).some(([, node]) => keys.some((key) => node[key]));
  return (
    file['from_files'] === true ||
    hasOtherFiles ||
    (!isDescribed && directors.length > 0 && directors.every((node) => node['keepalived']))
  );
}

/** Resolves only the segments and nodes. Their errors are reported later, with all others. */
function previewTopology(source: LabSource, { lab, segments, nodes, driver, inputs }: Entry, overrides: LabOverrides) {
  const errors = new LabErrors(source.withValue({ lab, segments, nodes, driver, inputs }));
  const raw = validateSchema(errors);
  if (!raw || errors.count > 0) return undefined;
  return resolveTopology(raw, errors, () => ok({ bytes: Buffer.alloc(0), mode: 0 }), overrides);
}

function toMachineFacts(name: string, links: readonly Link[]): MachineFacts {
  const addresses = links.flatMap((link) => listLinkSubnets(link).map((subnet) => ({ ...subnet, dev: link.name })));
  return { name, addresses, routes: [], onLink: [], marks: [], firewall: [] };
}

/** Leaves out the files of other programs, which a wildcard must not include. */
function selectInputs(inputs: readonly string[], program: string): readonly string[] {
  const detect = (file: string) => detectProgram(tryReadConfigText(file, { allowOutside: true }) ?? '');
  return inputs.filter((file) => (detect(file)?.name ?? program) === program);
}

/** Reads the files of every director. Errors in the lab file go to `errors`, and those in the files to `notes`. */
function readDirectors(source: LabSource, { raw, nodes }: Resolver, access: FileAccess, notes: ImportNotes) {
  const errors: Diagnostic[] = [];
  const { allowOutside } = access;
  const configs = Object.values(raw.nodes)
    .flatMap((node) => [node.keepalived, node.ipvsadm, node.haproxy, node.nginx, listRoutingKeys(node)[0]?.name].flat())
    .flatMap((name) => (name === undefined ? [] : access.locate(name)))
    .flatMap((path) => (path.ok ? path.value : []));
  const inputs = [raw.inputs ?? []].flat().flatMap((file) => {
    const path = access.locateInput(file, configs);
    if (!path.ok) errors.push(source.createDiagnostic(['inputs'], `the file "${file}" ${path.error}`));
    return path.ok ? path.value : [];
  });
  const marks = toEntries((source.value as Entry)['services']).flatMap(([, { mark, vip, port, protocol = 'tcp' }]) => {
    const address = parseAddress(String(vip));
    return typeof mark === 'number' && address ? ({ mark, vip: address, port, protocol } as FirewallMark) : [];
  });
  const locateKey = (name: string, key: string) =>
    [(raw.nodes[name] as Entry)[key] ?? []]
      .flat()
      .map(String)
      .flatMap((file) => {
        const path = access.locate(file);
        if (!path.ok) errors.push(source.createDiagnostic(['nodes', name, key], `the file "${file}" ${path.error}`));
        return path.ok ? path.value : [];
      });
  // The first of a node's keys is the proxy that its trackers watch.
  const readProxies = ({ name, environment = [] }: LabNode) =>
    Object.keys(toEntries((source.value as Entry)['nodes']).find(([own]) => own === name)?.[1] ?? {}).flatMap((key) => {
      const program = PROXY_PROGRAMS.find((one) => one.name === key);
      return (
        (program &&
          readProxy(
            program,
            locateKey(name, key),
            { allowOutside, inputs: selectInputs(inputs, key), environment },
            notes,
          )) ??
        []
      );
    });
  const proxies = new Map(nodes.map((node) => [node.name, readProxies(node)]));
  const stages = nodes.flatMap(({ name, kind }) =>
    (proxies.get(raw.nodes[name]?.backup_of ?? name) ?? [])
      .slice(kind === 'director' ? 1 : 0)
      .map((proxy) => ({ proxy, hosts: [name] })),
  );
  const readOwn = ({ name, configId, environment = [] }: LabNode): DirectorSource => {
    const locate = (key: string) => locateKey(name, key);
    const [[keepalived], [rules]] = [locate('keepalived'), locate('ipvsadm')];
    const conf = keepalived
      ? preprocessConfig(
          keepalived,
          { allowOutside, inputs: selectInputs(inputs, 'keepalived'), host: configId ?? name, environment },
          notes,
        )
      : undefined;
    const text = rules && (tryReadConfigText(rules, access) ?? '');
    const config =
      (conf && readDirectorConfig(conf, { host: name, marks }, notes)) ??
      (rules ? readIpvsadmRules(rules, text ?? '', marks, notes) : createEmptyConfig(''));
    const proxy = proxies.get(name)?.[0];
    const [routing] = listRoutingKeys(raw.nodes[name]).flatMap(({ program }) =>
      locate(program.name).map((path) => readRoutingFiles(program, path, { allowOutside, inputs }, notes)),
    );
    const [dpvsConf] = locate('dpvs_conf');
    const driver = dpvsConf ? CUSTOM_BUILD_DRIVER : config.driver;
    return { conf, config: { ...config, host: name, driver }, proxy, routing, dpvsConf, configId, environment };
  };
  const directors = getDirectors({ nodes });
  const own = new Map(
    directors.filter(({ name }) => !raw.nodes[name]?.backup_of).map((node) => [node.name, readOwn(node)]),
  );
  const sources = directors.flatMap((node) => {
    const originalName = raw.nodes[node.name]?.backup_of;
    const original = own.get(originalName ?? node.name);
    if (originalName === undefined) return original ?? [];
    if (!original?.conf) {
      const message = `expected a director that has \`keepalived\`, not "${originalName}"`;
      errors.push(source.createDiagnostic(['nodes', node.name, 'backup_of'], message));
      return [];
    }
    const peers = directors.filter(({ name }) => raw.nodes[name]?.backup_of === originalName);
    const pairAddresses = (peer: LabNode) =>
      new Map(
        getNode({ nodes }, originalName).interfaces.flatMap(({ segment, addresses }) =>
          addresses.flatMap(({ address }, i) => {
            const other = peer.interfaces.find((link) => link.segment === segment)?.addresses[i];
            return other ? [[address, other.address] as const] : [];
          }),
        ),
      );
    const machines = nodes
      .map((other) => toMachineFacts(other.name, getLinks(other)))
      .sort((a, b) => Number(b.name === originalName) - Number(a.name === originalName));
    const texts = derivePeerConfigs(original.config, machines, peers.map(pairAddresses));
    return readPeer(original, texts[peers.indexOf(node)] ?? '', { host: node.name, marks });
  });
  // A real server at 127.0.0.1 must not get a guessed address: the other directors know it under its real one.
  const facts = nodes.map(({ name, interfaces, devices }) =>
    toMachineFacts(name, [...interfaces.filter(({ segment }) => !isGuessedLink(source, name, segment)), ...devices]),
  );
  const readFirewall = (name: string) =>
    [raw.nodes[name]?.firewall ?? raw.nodes[raw.nodes[name]?.backup_of ?? '']?.firewall ?? []]
      .flat()
      .flatMap((file) => {
        const path = access.locate(file);
        const rulesets = path.ok ? readRulesets(tryReadConfigText(path.value, access) ?? '') : [];
        const problem = path.ok ? 'has no firewall rules' : path.error;
        if (!rulesets[0])
          errors.push(source.createDiagnostic(['nodes', name, 'firewall'], `the file "${file}" ${problem}`));
        return path.ok ? rulesets.map((rules) => ({ ...rules, file: path.value })) : [];
      });
  const firewalls = new Map(nodes.map(({ name }) => [name, readFirewall(name)]));
  const hasErrors = errors.length + notes.diagnostics.count > 0;
  return { errors, inputs, firewalls, cluster: hasErrors ? undefined : buildCluster(sources, facts, notes, stages) };
}

/** Returns a node for each server that the files name and the lab file does not, if it is on a segment of the lab. */
function deriveMissingServers(cluster: Cluster, resolver: Resolver): Entry {
  const { raw, nodes } = resolver;
  const addresses = [
    ...cluster.services.flatMap(listServers).map(({ address }) => address),
    ...listBackendHosts(cluster).flatMap((host) => parseAddress(host) ?? []),
  ];
  const added: Record<string, Entry> = {};
  for (const address of uniqueBy(addresses, ({ text }) => text)) {
    const segment = resolver.findSubnet(address)?.segment;
    if (!segment || includesAddress(cluster.vips, address) || findNodeByAddress({ nodes }, address.text)) continue;
    const sibling = Object.values(raw.nodes).find((node) => node.kind === 'realserver' && node[segment]);
    const name = findUnusedName('rs', Object.keys({ ...raw.nodes, ...added }));
    added[name] = { kind: 'realserver', [segment]: address.text, routes: sibling?.routes };
  }
  return added;
}

/** Merges what the lab file says into a derived entry. Where both have a value, the derived one stays and a difference is noted. */
function mergeSettings({ section, name, value, location }: DerivedEntry, own: Entry) {
  const differences: string[] = [];
  const origin = location ? formatConfigLocation(location) : 'the files';
  const normalize = (scalar: unknown) => parseDuration(String(scalar)) ?? parseAddress(String(scalar))?.text ?? scalar;
  const merge = (derived: unknown, declared: unknown, path: string): unknown => {
    if (derived === undefined || declared === undefined) return derived ?? declared;
    if (isMapping(derived) && isMapping(declared)) {
      const mergeKey = (key: string) =>
        OWN_KEYS.includes(key) ? (declared[key] ?? derived[key]) : merge(derived[key], declared[key], `${path}.${key}`);
      return Object.fromEntries(Object.keys({ ...derived, ...declared }).map((key) => [key, mergeKey(key)]));
    }
    // Lists and short forms have several spellings. The checks compare those with the running lab.
    if (typeof derived === 'object' || typeof declared === 'object') return declared;
    const text = path.endsWith('.password') ? 'differs' : `is ${declared} in the lab file, but ${derived} in ${origin}`;
    if (normalize(derived) !== normalize(declared)) differences.push(`${path} ${text}`);
    return derived;
  };
  return { value: merge(value, own, `${section}.${name}`) as Entry, mismatch: differences.join('; ') };
}

/** Gives each entry the name and the values of the lab file's entry for the same thing. */
function mergeDeclarations(entries: readonly DerivedEntry[], file: Entry): readonly DerivedEntry[] {
  const used = new Set<Entry>();
  return entries.map((entry) => {
    const { section, value } = entry;
    const isSame = ([name, own]: readonly [string, Entry]) =>
      own['vip'] === undefined
        ? name === entry.name
        : parseAddress(String(own['vip']))?.text === value['vip'] &&
          own['port'] === value['port'] &&
          (own['protocol'] ?? 'tcp') === (value['protocol'] ?? 'tcp');
    const [name, declared] = toEntries(file[section]).find((pair) => !used.has(pair[1]) && isSame(pair)) ?? [];
    if (name === undefined || !declared) return entry;
    used.add(declared);
    return {
      ...entry,
      name,
      ...mergeSettings({ ...entry, name }, declared),
      // The user's own request may get past what stops the lab's.
      obstacle: entry.backends && declared['request'] ? undefined : entry.obstacle,
      reachesStandIns: entry.reachesStandIns === true && !declared['response'],
      isDeclared: Object.keys(declared).some((key) => !['vip', 'port', 'protocol', 'mark'].includes(key)),
    };
  });
}

/**
 * Resolves a lab whose services, VRRP instances and default scenario come from its directors' files.
 * @returns The lab, and the remarks on how keepalived reads those files. Undefined if the lab file stands alone, or has an
 * invalid topology, which `resolveLab` reports.
 */
export function deriveLab(
  source: LabSource,
  readFile: ReferencedFileReader,
  overrides: LabOverrides,
  access: FileAccess,
): Result<{ lab: Lab; remarks: readonly string[] }, readonly Diagnostic[]> | undefined {
  const original = source.value;
  if (!derivesFromFiles(original)) return undefined;
  const declared = previewTopology(source, original, overrides);
  if (!declared) return undefined;
  const notes = new ImportNotes();
  const { cluster, inputs, firewalls, errors } = readDirectors(source, declared, access, notes);
  if (!cluster) return fail([...errors, ...notes.listErrors()]);
  const file: Entry = {
    ...original,
    nodes: { ...(original['nodes'] as Entry), ...deriveMissingServers(cluster, declared) },
  };
  const topology = { cluster, source, nodes: previewTopology(source, file, overrides)?.nodes ?? declared.nodes };
  const context: DeriveContext = {
    ...topology,
    proxies: listProxies(topology, overrides.proxyObservations),
    accepted: [file['untested'] ?? []].flat().map(String),
    proxyProcess: /^\w[\w.-]*$/.exec(String(file['proxy_process'] ?? ''))?.[0],
    notes,
    plans: new Map(),
    inputs,
    firewalls,
    openFolder: (path) => new ConfigFolder(path, { allowOutside: access.allowOutside, inputs }),
  };
  const balanced = [...deriveVirtualServices(context), ...deriveSnatRules(context)];
  const servesTraffic =
    context.proxies[0] ||
    balanced.some(({ obstacle }) => !obstacle) ||
    getDirectors(context).some(({ programs }) => programs);
  const probes = servesTraffic ? [] : [...deriveProbeServices(context), ...deriveAnycastProbes(context)];
  const entries = addStageRoutes(
    [...balanced, ...deriveProxyServices(context), ...probes, ...deriveInstances(context)],
    context,
  );
  if (notes.diagnostics.count > 0) return fail(notes.listErrors());
  // The lab file's own reader would refuse a keepalived.conf or dpvs.conf outside its folder.
  const readAny: ReferencedFileReader = (name, mayBeExternal) => {
    const { dpvsConf } =
      cluster.directors.find((d) => !d.derived && declared.raw.nodes[d.name]?.dpvs_conf === name) ?? {};
    const text = dpvsConf && tryReadConfigText(dpvsConf, { allowOutside: true });
    if (text !== undefined) return ok({ bytes: Buffer.from(text), mode: 0o644 });
    const conf = cluster.directors.find((d) => !d.derived && declared.raw.nodes[d.name]?.keepalived === name);
    const bytes = conf?.conf?.files[0]?.bytes;
    const routing = cluster.directors.find(
      (d) => listRoutingKeys(declared.raw.nodes[d.name])[0]?.name === name,
    )?.routing;
    if (routing) return ok(routing.file);
    return conf && bytes
      ? ok({ bytes, mode: (tryStat(conf.config.file)?.mode ?? 0o600) & 0o644 })
      : readFile(name, mayBeExternal);
  };
  const probePorts = probes.flatMap(({ probePort }) => probePort ?? []);
  const buildBackend = planBackends(context);
  const build = (current: readonly DerivedEntry[]) => {
    const services = listTestedServices(current, context);
    const completed = source.withValue(buildLabFile(file, current, context));
    const errors = new LabErrors(completed, current.filter(({ isDeclared }) => !isDeclared).map(getEntryKey));
    const completeNode = (node: LabNode) =>
      withFirewall(supplyNode(node, services, probePorts, buildBackend, context), context);
    const result = resolveLab(completed, readAny, { ...overrides, completeNode }, errors);
    // What keepalived accepts but the model does not is not the user's error. It cannot be tested.
    const vetted = current.map((e) => ({ ...e, obstacle: e.obstacle ?? errors.rejections.get(getEntryKey(e)) }));
    return { result, vetted, hasRejections: errors.rejections.size > 0 };
  };
  const candidates = mergeDeclarations(entries, file);
  const first = build(candidates);
  // If the services that needed DPVS are rejected, the others run on kernel LVS, which has other limits.
  const trial = needsDpvs(candidates, context) === needsDpvs(first.vetted, context) ? first : build(first.vetted);
  // The nodes must have the LIPs, ports and pages of the remaining entries alone.
  const resolved = trial.hasRejections ? build(trial.vetted).result : trial.result;
  if (!resolved.ok) return resolved;
  if (notes.diagnostics.count > 0) return fail(notes.listErrors());
  const { proxyObservations } = overrides;
  const proxies = context.proxies.map((proxy) => toUserProxy(proxy, context, proxyObservations !== undefined));
  const lab = {
    ...completeLab(resolved.value, trial.vetted, context),
    ...(proxies[0] && { proxies }),
    ...(proxyObservations && { proxyObservations }),
  };
  // Lint rules report the rejected keywords, and those warnings can be suppressed.
  const rejections = new Set(notes.rejectedKeywords.map(({ message }) => message));
  const remarks = notes.getWarnings().filter(({ kind, text }) => kind === 'remark' && !rejections.has(text));
  if (lab.scenario[0] || file['scenario'] || (proxies[0] && !proxyObservations))
    return ok({ lab, remarks: remarks.map(formatImportWarning) });
  const origin = toDisplayPath(cluster.directors[0]?.config.file || source.file);
  const reasons = (lab.findings ?? []).map(({ subject, actual }) => ({
    file: origin,
    message: `${subject}: ${actual}`,
  }));
  // Without a lab, no lint rule can name this cause.
  const misread = cluster.directors.flatMap(({ config }) => flattenTree(config.tree)).find(hasNoBreakSpace)?.location;
  if (misread)
    reasons.unshift({
      file: formatConfigLocation(misread),
      message: 'keepalived ignores this line and any other that is indented with no-break spaces (U+00A0)',
    });
  const isUnsupported = !misread && lab.findings?.some(({ verdict }) => verdict === 'inconclusive');
  const message = "nothing to test: the directors' files have no service or VRRP instance that a lab supports";
  return fail([{ file: origin, message, ...(isUnsupported && { isUnsupported }) }, ...reasons]);
}

/** Adds what the directors' files need on a node. `services` are those that the lab tests. */
function supplyNode(
  node: LabNode,
  services: readonly VirtualServerConfig[],
  probePorts: number[],
  buildBackend: ReturnType<typeof planBackends>,
  context: DeriveContext,
) {
  const withProxies = (base: LabNode) =>
    context.proxies
      .filter((proxy) => proxy.node === node.name)
      .reduce((own, proxy) => withProxy(own, proxy, context), base);
  const base = withResponder(node, probePorts, context);
  const server = withServerPorts(node.kind === 'director' ? base : withProxies(base), services, context);
  const backend = extendNode(server, buildBackend(server));
  const director = context.cluster.directors.find(({ name }) => name === node.name);
  if (!director) return backend;
  // A derived backup would repeat the notes of its original, with the line numbers of a generated text.
  const own = director.derived ? { ...context, notes: new ImportNotes() } : context;
  const plan = planScripts(director, node, own);
  context.plans.set(node.name, plan);
  const serve = probePorts.map((port) => ({ port, protocol: 'tcp' }) as const);
  const routed = withAssumedMasquerading(withRoutingFiles(backend, director, context), context);
  const balancer = withBalancerFiles(extendNode(routed, { ...plan.extension, serve }), director, own);
  return withNamedInputs(withProxies(balancer), director, context);
}

function getEntryKey({ section, name }: DerivedEntry): string {
  return `${section}.${name}`;
}

function isTested({ obstacle, subject }: DerivedEntry, { accepted }: DeriveContext): boolean {
  return obstacle === undefined && !accepted.includes(subject);
}

/** Lists the virtual servers whose entries are tested. Those entries come first, in the same order. */
function listTestedServices(entries: readonly DerivedEntry[], context: DeriveContext): readonly VirtualServerConfig[] {
  return context.cluster.services.filter((_, i) => entries[i] && isTested(entries[i], context));
}

function needsDpvs(entries: readonly DerivedEntry[], context: DeriveContext): boolean {
  return listTestedServices(entries, context).some(
    (s) => Object.keys(s.dpvs).length > 0 || s.realServers.some((r) => r.address.family !== s.vip.family),
  );
}

/** Returns the lab file with the derived entries. Those that are not tested may still be in the directors' tables. */
function buildLabFile(file: Entry, entries: readonly DerivedEntry[], context: DeriveContext): Entry {
  const buildSection = (section: DerivedEntry['section']) => {
    const own = entries.filter((entry) => entry.section === section);
    const others = Object.entries(isMapping(file[section]) ? file[section] : {}).filter(
      ([name]) => !own.some((entry) => entry.name === name),
    );
    const all = [...own.filter((e) => isTested(e, context)).map(({ name, value }) => [name, value]), ...others];
    return all[0] ? Object.fromEntries(all) : undefined;
  };
  const { directors } = context.cluster;
  const services = listTestedServices(entries, context);
  const ownDriver = directors.find(({ config }) => config.driver)?.config.driver;
  // DPVS takes its timeouts from dpvs.conf.
  const timeouts =
    services[0] && !directors.some(({ dpvsConf }) => dpvsConf) ? directors[0]?.config.timeouts : undefined;
  const loadsOwnTable = directors.some(({ conf, config }) => conf ?? config.script);
  const untested = new Set([
    ...context.accepted,
    ...entries.flatMap((entry) =>
      entry.section === 'services' && !isTested(entry, context) && (loadsOwnTable || entry.backends)
        ? entry.subject
        : [],
    ),
  ]);
  const nodes = toEntries(file['nodes']).map(([name, node]) => {
    const director = directors.find((d) => d.name === name && d.config.file !== '');
    return [name, director ? deriveDirectorKeys(director, services, node, context) : node];
  });
  return {
    driver: ownDriver ?? (needsDpvs(entries, context) ? CUSTOM_BUILD_DRIVER : undefined),
    timeouts: timeouts && {
      tcp: formatLabDuration(timeouts.tcpMs),
      fin: formatLabDuration(timeouts.finMs),
      udp: formatLabDuration(timeouts.udpMs),
    },
    ...file,
    nodes: Object.fromEntries(nodes),
    services: buildSection('services'),
    snat: buildSection('snat'),
    vrrp: buildSection('vrrp'),
    untested: untested.size > 0 ? [...untested] : undefined,
  };
}

function findMissingIncludes({ notes, accepted }: DeriveContext): readonly FileFinding[] {
  return notes.missingIncludes.flatMap(({ at, pattern, message }): FileFinding | [] => {
    const subject = `include ${pattern}`;
    const actual = `${formatConfigLocation(at)}: ${message}, or add \`untested: ["${subject}"]\` to the lab file`;
    return accepted.includes(subject) ? [] : { id: 'files.tested', subject, verdict: 'inconclusive', actual };
  });
}

/** Adds what no lab file can say: stand-ins, scripts, findings, timers, caveats and the default scenario. */
function completeLab(resolved: Lab, entries: readonly DerivedEntry[], context: DeriveContext): Lab {
  const { cluster, notes, accepted, source, plans } = context;
  const collect = <K extends 'scripts' | 'supplies' | 'dependencies' | 'findings'>(key: K) =>
    [...plans.values()].flatMap((plan): readonly ScriptPlan[K][number][] => plan[key]);
  const local = planLocalServers(context);
  const untestable = entries.flatMap(({ subject, obstacle, location }): FileFinding | [] => {
    if (obstacle === undefined || accepted.includes(subject) || local.subjects.includes(subject)) return [];
    const actual = `${location ? `${formatConfigLocation(location)}: ` : ''}${notes.redact(obstacle)}; to test the rest, add \`untested: ["${subject}"]\` to the lab file`;
    return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
  });
  const idle = context.proxies.find(({ listeners }) => !listeners.some(({ routes }) => routes[0]))?.config;
  if (idle) {
    const actual = `${formatList(idle.sources.map(toDisplayPath))} has no listener that serves clients; give its other files too`;
    untestable.push({ id: 'files.tested', subject: idle.program, verdict: 'inconclusive', actual });
  }
  const mismatches = entries.flatMap(({ subject, mismatch }): FileFinding | [] =>
    mismatch ? { id: 'files.match', subject, verdict: 'failed', actual: mismatch } : [],
  );
  const findings = [
    ...[...mismatches, ...findUnsuppliedServers(context), ...findUnreachedBackends(entries, context)].map(
      (finding) => ({
        ...finding,
        actual: notes.redact(finding.actual),
      }),
    ),
    ...collect('findings'),
    ...findLoneInstances(context),
    ...findUnloadableRules(context),
    ...findMissingIncludes(context),
    ...reviewRouting(resolved, context),
    ...untestable,
  ];
  const timers = cluster.directors.flatMap(({ proxy }) => proxy?.timers ?? []);
  const getLongestMs = (key: keyof ProxyTimers) => Math.max(...timers.map((t) => t[key]));
  const supplies = collect('supplies').filter(
    (s) =>
      s.kind !== 'process' || getDirectors(resolved).some((node) => !listNodePrograms(resolved, node).includes(s.name)),
  );
  for (const supply of supplies) notes.replace(undefined, describeSupply(supply));
  const scripts = collect('scripts');
  const lab: Lab = {
    ...withMailServers(withBfdPeers(withSupplies(resolved, supplies), context), context),
    vrrp: resolved.vrrp.map((vrrp) =>
      local.delayMs > 0 ? { ...vrrp, trackerDelayMs: Math.max(vrrp.trackerDelayMs ?? 0, local.delayMs) } : vrrp,
    ),
    ...(resolved.blackBoxServices && {
      blackBoxServices: resolved.blackBoxServices.map((service) => {
        const { reachesStandIns, backends, alternateServers } = entries.find((e) => e.name === service.name) ?? {};
        return {
          ...service,
          ...(reachesStandIns && { reachesStandIns }),
          ...(backends && { backends }),
          ...(alternateServers && { alternateServers }),
        };
      }),
    }),
    findings: uniqueBy(findings, ({ id, subject }) => `${id} ${subject}`),
    ...(scripts[0] && { scripts }),
    ...(timers[0] && {
      proxyTimers: {
        removalMs: getLongestMs('removalMs'),
        timeoutMs: getLongestMs('timeoutMs'),
        recoveryMs: getLongestMs('recoveryMs'),
      },
    }),
  };
  const backends = new Map(
    entries.flatMap(({ name, backends: nodes }) =>
      nodes?.[0] && listServices(lab).some((s) => s.name === name) ? [[name, nodes]] : [],
    ),
  );
  const standIns = new Map([...plans].map(([name, plan]) => [name, plan.standIns]));
  const tested = (source.value as Entry)['scenario']
    ? lab
    : withDependencySteps(withDerivedScenario({ ...context, lab, backends, standIns }), [
        ...collect('dependencies'),
        ...local.dependencies,
        ...listBfdDependencies(lab, context),
      ]);
  // The user has never seen a lab file that was imported on the fly.
  const isGenerated = resolve(source.file).startsWith(getImportFolder());
  const guesses = source.lines.flatMap((line, i) => {
    const [, text] = /# guess: (.*)/.exec(line) ?? [];
    return text === undefined ? [] : `${isGenerated ? '' : `${basename(source.file)}:${i + 1} `}${text}`;
  });
  // Each director's file would repeat what is true of all.
  const warnings = uniqueBy(notes.getWarnings(), ({ text }) => text);
  const listCaveats = (kind: keyof Caveats, first: readonly string[] = []) => {
    const own = warnings.filter((note) => note.kind === kind);
    const texts = [...(tested.caveats?.[kind] ?? []), ...first, ...own.map(formatImportWarning)];
    return texts.length > MAX_CAVEATS
      ? [...texts.slice(0, MAX_CAVEATS), `and ${texts.length - MAX_CAVEATS} more`]
      : texts;
  };
  const acceptedTexts = accepted.flatMap((subject) =>
    /^firewall$|^(script|instance|snat|backend) /.test(subject) ? `${subject}: the lab file lists it as untested` : [],
  );
  const doubts = [
    ...findFirewallDoubts(tested, context),
    ...findLinkDoubts(tested, context),
    ...findStandInDoubts(tested, context),
    ...findVipDoubts(context),
  ];
  return {
    ...tested,
    ...(doubts[0] && { doubts }),
    caveats: {
      assumed: listCaveats('assumed', guesses),
      replaced: listCaveats('replaced'),
      untested: listCaveats('untested', acceptedTexts),
    },
  };
}

/** A director that is its own real server tracks that server with its health check, and its `notify_down` script moves the VIP. */
function planLocalServers({ cluster, notes, plans }: DeriveContext) {
  const servers = cluster.ownServers.map((local) => ({
    ...local,
    isMissing: plans.get(local.director)?.standIns.includes(getStandInPath(local.program) ?? ''),
  }));
  for (const { server, isMissing, program } of servers) {
    notes.replace(
      server.statement.location,
      `the program on port ${server.port}, by nginx; this real server is assumed to be the director itself`,
    );
    if (isMissing)
      notes.warn(server.statement.location, `the failure of the program on port ${server.port}: ${program} is missing`);
  }
  const tracked = servers.filter(({ isMissing }) => !isMissing);
  const checkers = tracked.flatMap(({ server }) => server.checkers);
  return {
    subjects: servers.map(({ service: { protocol, vip, port } }) => `${protocol} ${formatEndpoint(vip.text, port)}`),
    delayMs: Math.max(0, ...checkers.map((c) => c.intervalMs + c.retry * c.retryDelayMs + c.timeoutMs)),
    dependencies: tracked.map(({ service }) => ({
      fault: 'disable:NODE/nginx',
      instances: cluster.sharedInstances
        .filter((s) => includesAddress(s.instance.vips, service.vip))
        .map((s) => s.name),
    })),
  };
}
