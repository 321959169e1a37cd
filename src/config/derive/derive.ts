// Completes a lab file from its directors' files. The result passes through the same resolver as a lab that is written by hand.

import { basename } from 'node:path';
import type { Result } from '../../core/errors/result.ts';
import { fail, ok } from '../../core/errors/result.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findRoute,
  findSubnetLink,
  getDirectors,
  getLinks,
  getNode,
  getNodeAddresses,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Caveats, FileFinding, ProxyTimers } from '../../core/model/user-files.ts';
import type { Address } from '../../core/net/cidr.ts';
import { formatEndpoint, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { parseDuration } from '../../core/net/duration.ts';
import { formatList } from '../../core/text/format.ts';
import { CUSTOM_BUILD_DRIVER } from '../../nodes/drivers/index.ts';
import { listNodePrograms } from '../../nodes/faults/enumerate.ts';
import { describeSupply, extendNode, withSupplies } from '../../nodes/stand-ins.ts';
import type { Diagnostic } from '../diagnostic.ts';
import { DiagnosticCollector } from '../diagnostic.ts';
import { tryStat } from '../discovery.ts';
import type { Cluster } from '../import/cluster.ts';
import { buildCluster, readPeer, readProxy } from '../import/cluster.ts';
import { derivePeerConfigs } from '../import/derive-peers.ts';
import type { DirectorSource } from '../import/directors.ts';
import { listOwnServers } from '../import/directors.ts';
import type { MachineFacts } from '../import/facts.ts';
import { listServers } from '../import/infer-servers.ts';
import { ConfigFolder } from '../import/local-files.ts';
import { readIpvsadmRules, tryReadConfigText } from '../import/read-rules.ts';
import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import type { FirewallMark } from '../keepalived/marks.ts';
import { formatConfigLocation, formatImportWarning, ImportNotes, toDisplayPath } from '../keepalived/notes.ts';
import { preprocessConfig } from '../keepalived/preprocessor.ts';
import { createEmptyConfig, readDirectorConfig } from '../keepalived/read-director.ts';
import { flattenTree, formatLabDuration, hasNoBreakSpace } from '../keepalived/statements.ts';
import { validateSchema } from '../load.ts';
import type { ProxyProgram } from '../proxy/proxy-config.ts';
import type { LabOverrides } from '../resolve/lab.ts';
import { resolveLab } from '../resolve/lab.ts';
import { resolveNode } from '../resolve/node.ts';
import type { ReferencedFileReader } from '../resolve/resolver.ts';
import { Resolver } from '../resolve/resolver.ts';
import type { RawLab } from '../schema/lab.ts';
import type { LabSource, YamlPath } from '../source.ts';
import type { DeriveContext, DerivedEntry, Entry } from './context.ts';
import { deriveDirectorKeys, listBfdDependencies, withBalancerFiles, withBfdPeers, withServerPorts } from './nodes.ts';
import { buildBackend, deriveProxyServices, findUnreachedBackends, withProxy } from './proxies.ts';
import { withDependencySteps, withDerivedScenario } from './scenario.ts';
import type { ScriptPlan } from './scripts.ts';
import { getStandInPath, planScripts } from './scripts.ts';
import { deriveProbeServices, deriveSnatRules, deriveVirtualServices } from './services.ts';
import { deriveInstances, findLoneInstances } from './vrrp.ts';

/** How a lab may read the configuration files that it names. */
export interface FileAccess {
  /** Returns the absolute path of a file, or why the lab may not read it. */
  readonly locate: (name: string) => Result<string, string>;
  readonly allowOutside: boolean;
}

/** Per kind. More would bury the verdict. */
const MAX_CAVEATS = 30;

/** What a service's files cannot say, or only suggest. The lab file overrides these keys instead of asserting them. */
const OWN_KEYS: readonly string[] = ['app', 'request', 'response', 'servers', 'inside', 'outside'];

function toEntries(section: unknown): readonly (readonly [string, Entry])[] {
  return isMapping(section)
    ? Object.entries(section).flatMap(([name, entry]) => (isMapping(entry) ? [[name, entry] as const] : []))
    : [];
}

function isMapping(value: unknown): value is Entry {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Returns whether a lab's services, instances and scenario come from its directors' files. */
export function derivesFromFiles(file: unknown): file is Entry {
  if (!isMapping(file) || file['from_files'] === false) return false;
  const directors = toEntries(file['nodes'])
    .map(([, node]) => node)
    .filter((node) => node['kind'] === 'director');
  const isDescribed =
    file['vrrp'] ?? file['scenario'] ?? toEntries(file['services']).some(([, service]) => service['mode']);
  const hasOtherFiles = directors.some((node) => ['haproxy', 'nginx', 'ipvsadm', 'backup_of'].some((key) => node[key]));
  return (
    file['from_files'] === true ||
    hasOtherFiles ||
    (!isDescribed && directors.length > 0 && directors.every((node) => node['keepalived']))
  );
}

/** Resolves only the segments and nodes. Their errors are reported later, with all others. */
function resolveTopology(source: LabSource, { lab, segments, nodes, driver }: Entry, overrides: LabOverrides) {
  const topology = withValue(source, { lab, segments, nodes, driver });
  const diagnostics = new DiagnosticCollector(source.file);
  const { raw, dropped } = validateSchema(topology, diagnostics);
  if (!raw || diagnostics.count + source.diagnostics.count > 0) return undefined;
  const resolver = new Resolver(
    raw,
    topology,
    () => ok({ bytes: Buffer.alloc(0), mode: 0 }),
    { dropped, diagnostics },
    overrides,
  );
  resolver.resolveSegments();
  return { raw, resolver, nodes: Object.keys(raw.nodes).map((name) => resolveNode(resolver, name)) };
}

function withValue(
  source: LabSource,
  value: unknown,
  onError: (path: YamlPath, message: string) => void = () => undefined,
): LabSource {
  const createDiagnostic: LabSource['createDiagnostic'] = (path, message, ...rest) => {
    onError(path, message);
    return source.createDiagnostic(path, message, ...rest);
  };
  // Keys without a value would count as present.
  return { ...source, shadowed: undefined, value: JSON.parse(JSON.stringify(value)), createDiagnostic };
}

function isGuessedLink(source: LabSource, node: string, segment: string): boolean {
  return source.createDiagnostic(['nodes', node, segment], '').source?.includes('# guess:') === true;
}

/** Reads the files of every director. Errors in the lab file go to `errors`, and those in the files to `notes`. */
function readDirectors(
  source: LabSource,
  raw: RawLab,
  nodes: readonly LabNode[],
  access: FileAccess,
  notes: ImportNotes,
) {
  const errors: Diagnostic[] = [];
  const { allowOutside } = access;
  const marks = toEntries((source.value as Entry)['services']).flatMap(([, { mark, vip, port, protocol = 'tcp' }]) => {
    const address = parseAddress(String(vip));
    return typeof mark === 'number' && address ? ({ mark, vip: address, port, protocol } as FirewallMark) : [];
  });
  const machines = nodes.map(
    (node): MachineFacts => ({
      name: node.name,
      addresses: getLinks(node).flatMap((link) =>
        link.addresses.flatMap((a) =>
          [parseSubnet(`${a.address}/${a.prefix}`) ?? []].flat().map((subnet) => ({ ...subnet, dev: link.name })),
        ),
      ),
      routes: [],
      onLink: [],
      marks: [],
    }),
  );
  const readOwn = ({ name, configId, environment = [] }: LabNode): DirectorSource => {
    const locate = (key: 'keepalived' | 'ipvsadm' | ProxyProgram) =>
      [raw.nodes[name]?.[key] ?? []].flat().flatMap((file) => {
        const path = access.locate(file);
        if (!path.ok) errors.push(source.createDiagnostic(['nodes', name, key], `the file "${file}" ${path.error}`));
        return path.ok ? path.value : [];
      });
    const [[keepalived], [rules]] = [locate('keepalived'), locate('ipvsadm')];
    const program = raw.nodes[name]?.nginx ? 'nginx' : 'haproxy';
    const conf = keepalived
      ? preprocessConfig(keepalived, { allowOutside, host: configId ?? name, environment }, notes)
      : undefined;
    const text = rules && (tryReadConfigText(rules, access) ?? '');
    const config =
      (conf && readDirectorConfig(conf, { host: name, marks }, notes)) ??
      (rules ? readIpvsadmRules(rules, text ?? '', marks, notes) : createEmptyConfig(''));
    return {
      conf,
      config: { ...config, host: name },
      proxy: readProxy(program, locate(program), allowOutside, notes),
      configId,
      environment,
      derived: false,
    };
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
      errors.push(
        source.createDiagnostic(
          ['nodes', node.name, 'backup_of'],
          `expected a director that has \`keepalived\`, not "${originalName}"`,
        ),
      );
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
    const known = machines.toSorted((a, b) => Number(b.name === originalName) - Number(a.name === originalName));
    const text =
      derivePeerConfigs(original.config.tree, original.config, known, peers.map(pairAddresses))[peers.indexOf(node)] ??
      '';
    return readPeer(original, text, { host: node.name, marks });
  });
  // A real server at 127.0.0.1 must not get a guessed address: the other directors know it under its real one.
  const facts = machines.map(({ name, addresses, ...rest }) => {
    const guessed = getNode({ nodes }, name).interfaces.filter(({ segment }) => isGuessedLink(source, name, segment));
    return { ...rest, name, addresses: addresses.filter(({ dev }) => !guessed.some((link) => link.name === dev)) };
  });
  return {
    errors,
    cluster: errors[0] || notes.diagnostics.count > 0 ? undefined : buildCluster(sources, facts, notes),
  };
}

/** Returns a node for each server that the files name and the lab file does not, if it is on a segment of the lab. */
function deriveMissingServers(
  { services, directors, sharedInstances }: Cluster,
  { raw, resolver, nodes }: NonNullable<ReturnType<typeof resolveTopology>>,
): Entry {
  const vips = sharedInstances.flatMap(({ instance }) => instance.vips.map(({ address }) => address.text));
  const addresses = [
    ...services.flatMap(({ config }) => listServers(config).map(({ address }) => address)),
    ...directors.flatMap(
      ({ proxy }) =>
        proxy?.backends.flatMap(({ servers }) => servers.flatMap(({ host }) => parseAddress(host) ?? [])) ?? [],
    ),
  ];
  const added: Record<string, Entry> = {};
  for (const [text, address] of new Map(addresses.map((a) => [a.text, a]))) {
    const segment = resolver.findSubnet(address)?.segment;
    if (segment === undefined || vips.includes(text) || findNodeByAddress({ nodes }, text)) continue;
    const sibling = Object.values(raw.nodes).find((node) => node.kind === 'realserver' && node[segment]);
    let number = 1;
    while (`rs${number}` in raw.nodes || `rs${number}` in added) number++;
    added[`rs${number}`] = { kind: 'realserver', [segment]: text, routes: sibling?.routes };
  }
  return added;
}

/** A value of the lab file that differs from the one in the directors' files. */
interface SettingDifference {
  readonly path: string;
  readonly expected: unknown;
  readonly actual: unknown;
}

/** Merges what the lab file says into a derived value. Where both have one, the derived one stays, and differences are collected. */
function mergeSettings(derived: unknown, declared: unknown, path: string, differences: SettingDifference[]): unknown {
  if (derived === undefined || declared === undefined) return derived ?? declared;
  if (isMapping(derived) && isMapping(declared)) {
    const keys = new Set([...Object.keys(derived), ...Object.keys(declared)]);
    return Object.fromEntries(
      [...keys].map((key) => [
        key,
        OWN_KEYS.includes(key)
          ? (declared[key] ?? derived[key])
          : mergeSettings(derived[key], declared[key], `${path}.${key}`, differences),
      ]),
    );
  }
  // Lists and short forms have several spellings. The checks compare those with the running lab.
  if (typeof derived === 'object' || typeof declared === 'object') return declared;
  const normalize = (value: unknown) => parseDuration(String(value)) ?? parseAddress(String(value))?.text ?? value;
  if (normalize(derived) !== normalize(declared)) differences.push({ path, expected: declared, actual: derived });
  return derived;
}

/** Gives each entry the name and the values of the lab file's entry for the same thing. */
function mergeDeclarations(entries: readonly DerivedEntry[], file: Entry) {
  const findings: FileFinding[] = [];
  const used = new Set<Entry>();
  const merged = entries.map((entry) => {
    const { section, value, subject, location } = entry;
    const isSame = ([name, own]: readonly [string, Entry]) =>
      own['vip'] === undefined
        ? name === entry.name
        : parseAddress(String(own['vip']))?.text === value['vip'] &&
          own['port'] === value['port'] &&
          (own['protocol'] ?? 'tcp') === (value['protocol'] ?? 'tcp');
    const [name, declared] = toEntries(file[section]).find((pair) => !used.has(pair[1]) && isSame(pair)) ?? [];
    if (name === undefined || !declared) return { ...entry, isDeclared: false };
    used.add(declared);
    const differences: SettingDifference[] = [];
    const result = mergeSettings(value, declared, `${section}.${name}`, differences) as Entry;
    const describe = ({ path, expected, actual }: SettingDifference) =>
      path.endsWith('.password')
        ? `${path} differs`
        : `${path} is ${expected} in the lab file, but ${actual} in ${location ? formatConfigLocation(location) : 'the files'}`;
    if (differences[0])
      findings.push({ id: 'files.match', subject, verdict: 'failed', actual: differences.map(describe).join('; ') });
    // The user's own request may get past what stops the lab's.
    const obstacle = entry.backends && declared['request'] ? undefined : entry.obstacle;
    return {
      ...entry,
      name,
      value: result,
      obstacle,
      reachesStandIns: entry.reachesStandIns === true && !declared['response'],
      isDeclared: Object.keys(declared).some((key) => !['vip', 'port', 'protocol', 'mark'].includes(key)),
    };
  });
  return { merged, findings };
}

/** Lists the addresses at which clients may reach a proxy: those of VRRP, or else the director's own. */
function listProxyAddresses({ cluster, nodes }: DeriveContext, file: Entry): readonly Address[] {
  const floating = [
    ...cluster.sharedInstances.flatMap(({ instance }) => instance.vips.map(({ address }) => address.text)),
    ...toEntries(file['vrrp']).flatMap(([, { addresses }]) =>
      Array.isArray(addresses) ? addresses.map((text) => String(text).replace(/\/.*/, '')) : [],
    ),
    ...toEntries(file['services']).flatMap(([, { vip }]) => (typeof vip === 'string' ? vip : [])),
  ];
  const isReachable = (address: string) =>
    nodes.some((n) => n.kind === 'client' && (findSubnetLink(n, address) ?? findRoute(n, address)));
  const texts = floating[0] ? floating : getDirectors({ nodes }).slice(0, 1).flatMap(getNodeAddresses);
  return [...new Set(texts)].flatMap((text) => (isReachable(text) && parseAddress(text)) || []);
}

/**
 * Resolves a lab whose services, VRRP instances and default scenario come from its directors' files.
 * @returns The lab, and the remarks on how keepalived reads those files.
 */
export function deriveLab(
  source: LabSource,
  readFile: ReferencedFileReader,
  overrides: LabOverrides,
  access: FileAccess,
): Result<{ lab: Lab; remarks: readonly string[] }, readonly Diagnostic[]> {
  const original = source.value as Entry;
  const declared = resolveTopology(source, original, overrides);
  if (!declared) {
    const result = resolveLab(source, readFile, overrides);
    return result.ok ? ok({ lab: result.value, remarks: [] }) : result;
  }
  const notes = new ImportNotes();
  const { cluster, errors } = readDirectors(source, declared.raw, declared.nodes, access, notes);
  if (!cluster) return fail([...errors, ...notes.listErrors()]);
  const file: Entry = {
    ...original,
    nodes: { ...(original['nodes'] as Entry), ...deriveMissingServers(cluster, declared) },
  };
  const context: DeriveContext = {
    cluster,
    nodes: resolveTopology(source, file, overrides)?.nodes ?? declared.nodes,
    accepted: [file['untested'] ?? []].flat().map(String),
    proxyProcess: /^\w[\w.-]*$/.exec(String(file['proxy_process'] ?? ''))?.[0],
    notes,
    openFolder: (path) => new ConfigFolder(path, access.allowOutside),
    isGuessedLink: (node, segment) => isGuessedLink(source, node, segment),
  };
  const balanced = [...deriveVirtualServices(context), ...deriveSnatRules(context)];
  const hasProxy = cluster.directors.some(({ proxy }) => proxy);
  const servesTraffic =
    hasProxy || balanced.some(({ obstacle }) => !obstacle) || getDirectors(context).some(({ programs }) => programs);
  const probes = servesTraffic ? [] : deriveProbeServices(context);
  const entries = [
    ...balanced,
    ...deriveProxyServices(listProxyAddresses(context, file), context),
    ...probes,
    ...deriveInstances(context),
  ];
  if (notes.diagnostics.count > 0) return fail(notes.listErrors());
  // The lab file's own reader would refuse a keepalived.conf outside its folder.
  const readAny: ReferencedFileReader = (name, mayBeExternal) => {
    const conf = cluster.directors.find((d) => !d.derived && declared.raw.nodes[d.name]?.keepalived === name);
    const bytes = conf?.conf?.files[0]?.bytes;
    return conf && bytes
      ? ok({ bytes, mode: (tryStat(conf.config.file)?.mode ?? 0o600) & 0o644 })
      : readFile(name, mayBeExternal);
  };
  const { merged, findings } = mergeDeclarations(entries, file);
  const probePorts = probes.flatMap(
    ({ value }) =>
      cluster.directors
        .flatMap(({ config }) =>
          listOwnServers(
            config,
            cluster.directors.map((d) => d.config),
          ),
        )
        .find(({ service }) => service.vip.text === value['vip'])?.server.port ?? Number(value['port']),
  );
  const plans = new Map<string, ScriptPlan>();
  const resolveEntries = (
    current: typeof merged,
  ): Result<{ lab: Lab; entries: typeof merged }, readonly Diagnostic[]> => {
    const isTested = ({ obstacle, subject }: DerivedEntry) =>
      obstacle === undefined && !context.accepted.includes(subject);
    const services = cluster.services.filter((_, i) => current[i] && isTested(current[i])).map(({ config }) => config);
    const completeNode = (node: LabNode) => {
      const server = withServerPorts(node, services, context);
      const backend = extendNode(server, buildBackend(server, context));
      const director = cluster.directors.find(({ name }) => name === node.name);
      if (!director) return backend;
      // A derived backup would repeat the notes of its original, with the line numbers of a generated text.
      const own = director.derived ? { ...context, notes: new ImportNotes() } : context;
      const plan = planScripts(director, node, own);
      plans.set(node.name, plan);
      const balancer = withBalancerFiles(
        extendNode(backend, { ...plan.extension, serve: probePorts.map((port) => ({ port, protocol: 'tcp' })) }),
        director,
        own,
      );
      return director.proxy ? withProxy(balancer, director.proxy, context) : balancer;
    };
    const rejected = new Map<DerivedEntry, string>();
    const onError = ([section, name]: YamlPath, message: string) => {
      const entry = current.find((e) => e.section === section && e.name === name && !e.isDeclared);
      if (entry && !rejected.has(entry)) rejected.set(entry, message);
    };
    const result = resolveLab(
      withValue(source, buildLabFile(file, current, isTested, services, context), onError),
      readAny,
      { ...overrides, completeNode },
    );
    if (result.ok) return ok({ lab: result.value, entries: current });
    // What keepalived accepts but the model does not is not the user's error. It cannot be tested.
    return rejected.size > 0
      ? resolveEntries(current.map((entry) => ({ ...entry, obstacle: entry.obstacle ?? rejected.get(entry) })))
      : result;
  };
  const resolved = resolveEntries(merged);
  if (!resolved.ok) return resolved;
  if (notes.diagnostics.count > 0) return fail(notes.listErrors());
  const lab = completeLab(resolved.value.lab, resolved.value.entries, plans, {
    ...context,
    findings: [...findings, ...findUnreachedBackends(listProxyAddresses(context, file), context)],
    hasScenario: file['scenario'] !== undefined,
    source,
  });
  if (lab.scenario[0] || file['scenario'])
    return ok({
      lab,
      remarks: notes
        .getWarnings()
        .filter(({ kind }) => kind === 'remark')
        .map(formatImportWarning),
    });
  const reasons = (lab.findings ?? []).map(({ subject, actual }) => ({
    file: source.file,
    message: `${subject}: ${actual}`,
  }));
  // Without a lab, no lint rule can name this cause.
  const misread = cluster.directors.flatMap(({ config }) => flattenTree(config.tree)).find(hasNoBreakSpace)?.location;
  if (misread)
    reasons.unshift({
      file: formatConfigLocation(misread),
      message: 'keepalived ignores this line and any other that is indented with no-break spaces (U+00A0)',
    });
  return fail([
    {
      file: source.file,
      message: "nothing to test: the directors' files have no service or VRRP instance that a lab supports",
    },
    ...reasons,
  ]);
}

/** Returns the lab file with the derived entries. Those that are not tested may still be in the directors' tables. */
function buildLabFile(
  file: Entry,
  entries: readonly DerivedEntry[],
  isTested: (entry: DerivedEntry) => boolean,
  services: readonly VirtualServerConfig[],
  context: DeriveContext,
): Entry {
  const buildSection = (section: DerivedEntry['section']) => {
    const own = entries.filter((entry) => entry.section === section);
    const others = Object.entries(isMapping(file[section]) ? file[section] : {}).filter(
      ([name]) => !own.some((entry) => entry.name === name),
    );
    const all = [...own.filter(isTested).map(({ name, value }) => [name, value]), ...others];
    return all[0] ? Object.fromEntries(all) : undefined;
  };
  const { directors } = context.cluster;
  const needsDpvs = services.some(
    (s) => Object.keys(s.dpvs).length > 0 || s.realServers.some((r) => r.address.family !== s.vip.family),
  );
  const timeouts = services[0] && directors[0]?.config.timeouts;
  const loadsOwnTable = directors.some(({ conf, config }) => conf ?? config.script);
  const untested = new Set([
    ...context.accepted,
    ...entries.flatMap((entry) =>
      entry.section === 'services' && !isTested(entry) && (loadsOwnTable || entry.backends) ? entry.subject : [],
    ),
  ]);
  const nodes = toEntries(file['nodes']).map(([name, node]) => {
    const director = directors.find((d) => d.name === name && d.config.file !== '');
    return [name, director ? deriveDirectorKeys(director, services, node, context) : node];
  });
  return {
    driver:
      directors.find(({ config }) => config.driver)?.config.driver ?? (needsDpvs ? CUSTOM_BUILD_DRIVER : undefined),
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

/** Adds what no lab file can say: stand-ins, scripts, findings, timers, caveats and the default scenario. */
function completeLab(
  resolved: Lab,
  entries: readonly DerivedEntry[],
  plans: ReadonlyMap<string, ScriptPlan>,
  context: DeriveContext & {
    readonly findings: readonly FileFinding[];
    readonly hasScenario: boolean;
    readonly source: LabSource;
  },
): Lab {
  const { cluster, notes, accepted, hasScenario, source } = context;
  const collect = <K extends 'scripts' | 'supplies' | 'dependencies' | 'findings'>(key: K) =>
    [...plans.values()].flatMap((plan): readonly ScriptPlan[K][number][] => plan[key]);
  const local = planLocalServers(context, plans);
  const untestable = entries.flatMap(({ subject, obstacle, location }): FileFinding | [] => {
    if (obstacle === undefined || accepted.includes(subject) || local.subjects.includes(subject)) return [];
    const actual = `${location ? `${formatConfigLocation(location)}: ` : ''}${notes.redact(obstacle)}; to test the rest, add \`untested: ["${subject}"]\` to the lab file`;
    return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
  });
  const idle = cluster.directors.find(({ proxy }) => proxy && !proxy.listeners.some(({ routes }) => routes[0]))?.proxy;
  if (idle)
    untestable.push({
      id: 'files.tested',
      subject: idle.program,
      verdict: 'inconclusive',
      actual: `${formatList(idle.sources.map(toDisplayPath))} has no listener that serves clients; give its other files too`,
    });
  const findings = [
    ...context.findings.map((finding) => ({ ...finding, actual: notes.redact(finding.actual) })),
    ...collect('findings'),
    ...findLoneInstances(context),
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
    ...withBfdPeers(withSupplies(resolved, supplies), context),
    vrrp: resolved.vrrp.map((vrrp) =>
      local.delayMs > 0 ? { ...vrrp, trackerDelayMs: Math.max(vrrp.trackerDelayMs ?? 0, local.delayMs) } : vrrp,
    ),
    ...(resolved.blackBoxServices && {
      blackBoxServices: resolved.blackBoxServices.map((service) =>
        entries.some((e) => e.name === service.name && e.reachesStandIns)
          ? { ...service, reachesStandIns: true }
          : service,
      ),
    }),
    findings: findings.filter((a, i) => findings.findIndex((b) => a.id === b.id && a.subject === b.subject) === i),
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
  const tested = hasScenario
    ? lab
    : withDependencySteps(withDerivedScenario({ ...context, lab, backends, standIns }), [
        ...collect('dependencies'),
        ...local.dependencies,
        ...listBfdDependencies(lab, context),
      ]);
  const guesses = source.lines.flatMap(
    (line, i) =>
      /# guess: (.*)/
        .exec(line)
        ?.slice(1)
        .map((text) => `${basename(source.file)}:${i + 1} ${text}`) ?? [],
  );
  const listCaveats = (kind: keyof Caveats, first: readonly string[] = []) => {
    // Each director's file would repeat what is true of all.
    const own = notes
      .getWarnings()
      .filter((note, i, all) => note.kind === kind && all.findIndex(({ text }) => text === note.text) === i);
    const texts = [...(tested.caveats?.[kind] ?? []), ...first, ...own.map(formatImportWarning)];
    return texts.length > MAX_CAVEATS
      ? [...texts.slice(0, MAX_CAVEATS), `and ${texts.length - MAX_CAVEATS} more`]
      : texts;
  };
  const acceptedTexts = accepted.flatMap((subject) =>
    /^(script|instance|snat|backend) /.test(subject) ? `${subject}: the lab file lists it as untested` : [],
  );
  return {
    ...tested,
    caveats: {
      assumed: listCaveats('assumed', guesses),
      replaced: listCaveats('replaced'),
      untested: listCaveats('untested', acceptedTexts),
    },
  };
}

/** A director that is its own real server tracks that server with its health check, and its `notify_down` script moves the VIP. */
function planLocalServers(
  { cluster: { directors, sharedInstances }, notes }: DeriveContext,
  plans: ReadonlyMap<string, ScriptPlan>,
) {
  const configs = directors.map(({ config }) => config);
  const servers = directors.flatMap(({ name, config }) =>
    listOwnServers(config, configs).map((local) => ({
      ...local,
      isMissing: plans.get(name)?.standIns.includes(getStandInPath(local.program) ?? ''),
    })),
  );
  for (const { server, isMissing, program } of servers) {
    notes.replace(
      server.statement.location,
      `the program on port ${server.port}, by nginx; this real server is assumed to be the director itself`,
    );
    if (isMissing)
      notes.warn(server.statement.location, `the failure of the program on port ${server.port}: ${program} is missing`);
  }
  const tracked = servers.filter(({ isMissing }) => !isMissing);
  const checkers = tracked.flatMap(({ server, service }) =>
    server.checkers.map((c) => (c.intervalMs ?? service.intervalMs) + c.retry * c.retryDelayMs + c.timeoutMs),
  );
  return {
    subjects: servers.map(({ service: { protocol, vip, port } }) => `${protocol} ${formatEndpoint(vip.text, port)}`),
    delayMs: Math.max(0, ...checkers),
    dependencies: tracked.map(({ service }) => ({
      fault: 'disable:NODE/nginx',
      instances: sharedInstances.flatMap(({ name, instance }) =>
        instance.vips.some(({ address }) => address.text === service.vip.text) ? name : [],
      ),
    })),
  };
}
