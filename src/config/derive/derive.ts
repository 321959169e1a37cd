// Loads a lab: the lab file gives the topology and the assertions, and the nodes' files give the rest.

import { extendNode } from '../../cluster/stand-ins.ts';
import type { Diagnostic } from '../../core/errors/diagnostic.ts';
import { InputError } from '../../core/errors/input-error.ts';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findNodeByAddress, getDirectors, getNode, hasRedundancy } from '../../core/model/lookup.ts';
import { hasUnreadNodes } from '../../core/model/machine.ts';
import type { LabNode } from '../../core/model/node.ts';
import { describeReservedAddress, includesAddress, parseAddress } from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { isInsideFolder } from '../../core/util/safe-read.ts';
import { ConfigFolder } from '../../programs/common/config-folder.ts';
import { readConfigText } from '../../programs/common/files.ts';
import { formatConfigLocation, formatImportWarning, ImportNotes, toDisplayPath } from '../../programs/common/notes.ts';
import { flattenTree, hasNoBreakSpace } from '../../programs/common/statements.ts';
import type { VirtualServerConfig } from '../../programs/keepalived/config-model.ts';
import { toLocalFile } from '../../programs/keepalived/preprocessor.ts';
import {
  type DeclaredLab,
  listDeclaredVips,
  listMarkDeclarations,
  namesProgramFiles,
  validateDeclarations,
  validateSections,
} from '../declarations.ts';
import { type Cluster, findUnusedName, listBackendHosts, listServers } from '../import/cluster.ts';
import { LabErrors, toRawLab } from '../load.ts';
import { resolveModel, resolveTopology } from '../resolve/lab.ts';
import type { LabOverrides, ReferencedFileReader, Resolver } from '../resolve/resolver.ts';
import { listRoutingKeys } from '../resolve/routing-files.ts';
import type { LabFileContent, RawNode } from '../schema/lab.ts';
import type { LabSource } from '../source.ts';
import { planBackends } from './backends.ts';
import { withoutAbsentSources, withoutForeignTargets } from './check-targets.ts';
import { completeLab } from './complete.ts';
import { withoutLowLimits } from './connection-limits.ts';
import type { Definition, DeriveContext } from './context.ts';
import { deriveDaemonServices, listDaemons, listUnobservedDaemons, withDaemons } from './daemons.ts';
import { readDataPlanes } from './data-plane.ts';
import { applyDeclarations, findWholeService } from './declared.ts';
import { resolveDefinitions } from './definitions.ts';
import { type FileAccess, type RulesFile, readDirectors, withProgramKeys } from './directors.ts';
import { withFirewall } from './firewall.ts';
import { withHostFolder } from './hosts.ts';
import { listJobs, listUnobservedJobs, withJobs, withoutFailedChecks } from './jobs.ts';
import { withLipPorts } from './lip-ports.ts';
import { mapProgramFolders } from './loose-files.ts';
import { withCopyFolder, withMachine } from './machine-files.ts';
import { declareListeners } from './machines.ts';
import { withBalancerFiles, withResponder, withServerPorts, withTableManager } from './nodes.ts';
import { withStandInDigests } from './pages.ts';
import { chooseTransitRequests, listProbePorts, withAdmittedPorts, withBlockedVips } from './probe-ports.ts';
import { listProxies } from './proxies.ts';
import { toUserProxy, withProxy } from './proxy-nodes.ts';
import { deriveProxyServices } from './proxy-services.ts';
import { deriveAnycastProbes, withRoutingFiles } from './routing.ts';
import { describeSavedFile, findUnsavedPaths, toSavedMachine } from './saved-machines.ts';
import { listStartupSteps } from './scenario.ts';
import { planScripts, withNamedInputs, withScriptStandIns, withSwitchedProxies } from './scripts.ts';
import {
  deriveProbeServices,
  deriveSnatRules,
  deriveVirtualServices,
  getServiceSubject,
  listFtpDataSubjects,
  withCheckRounds,
  withServerHealthChecks,
} from './services.ts';
import { addStageRoutes } from './stages.ts';
import { withClaims, withTableNames } from './surroundings.ts';
import { deriveInstances, withMemberSettings, withVirtualMacs } from './vrrp.ts';

/** A lab, and the remarks on how keepalived reads its files. */
type LoadResult = Result<
  { lab: Lab; remarks: readonly string[]; tables?: readonly RulesFile[]; savedLab?: Lab },
  readonly Diagnostic[]
>;

/** Validates a parsed lab file and builds the model. On failure, returns all errors together. */
export function loadLab(source: LabSource, access: FileAccess, overrides: LabOverrides = {}): LoadResult {
  const errors = new LabErrors(source);
  // The values that a duplicate key overrides may have errors too.
  const shadowed = source.shadowed && loadLab(source.shadowed.source, access, overrides);
  for (const diagnostic of shadowed?.ok === false ? shadowed.error : [])
    if (source.shadowed?.has(diagnostic)) errors.add(() => diagnostic);
  const file = validateDeclarations(errors);
  if (!file) return fail(errors.list());
  const derive = file.stand_ins && !overrides.machines ? deriveSavedLab : deriveLab;
  return derive(withProgramKeys(file), errors, access, overrides);
}

/**
 * Builds the model as if the blank nodes were running with their saved files, so that the other nodes get their stand-ins. The
 * blank nodes themselves stay unread, and the default scenario waits for what they are found to run.
 */
function deriveSavedLab(file: DeclaredLab, errors: LabErrors, access: FileAccess, overrides: LabOverrides): LoadResult {
  const { source } = errors;
  const raw = toRawLab({ ...file, services: {}, snat: {}, vrrp: {} });
  const nodeErrors = new LabErrors(source);
  const { nodes } = resolveTopology(raw, nodeErrors, access.createReader(), overrides);
  const blank = nodes.filter(({ isBlank }) => isBlank);
  if (getDirectors({ nodes: blank }).length === 0) return deriveLab(file, errors, access, overrides);
  if (nodeErrors.count > 0) return fail(nodeErrors.list());
  const unsaved = blank.flatMap((node) => findUnsavedPaths(node, source));
  if (unsaved.length > 0) return fail(unsaved);
  const derive = (folder: string): LoadResult => {
    try {
      const machines = blank.map((node) => toSavedMachine(node, folder));
      const result = deriveLab(file, errors, access, { ...overrides, machines });
      return result.ok ? ok({ lab: result.value.lab, remarks: result.value.remarks }) : result;
    } catch (error) {
      if (error instanceof InputError) return fail([error.diagnostic]);
      throw error;
    }
  };
  const result = withCopyFolder(derive, (name, path) =>
    describeSavedFile(getNode({ nodes }, name), path, access.folder),
  );
  if (!result.ok) return result;
  const { lab: savedLab, remarks } = result.value;
  const { hasDerivedScenario: _, partStarts: __, representatives: ___, minUptimeMs: ____, ...rest } = savedLab;
  const lab: Lab = {
    ...rest,
    hasSavedStandIns: true,
    nodes: savedLab.nodes.map((node) => blank.find(({ name }) => name === node.name) ?? node),
    scenario: file.scenario ? savedLab.scenario : [],
  };
  return ok({ lab, remarks, savedLab });
}

/** Resolves only the segments and nodes. Their errors are reported later, with all others. */
function previewTopology(source: LabSource, file: DeclaredLab, access: FileAccess, overrides: LabOverrides): Resolver {
  const raw = toRawLab({ ...file, services: {}, snat: {}, vrrp: {} });
  const readFile = access.createReader();
  // A large file is no configuration.
  return resolveTopology(raw, new LabErrors(source), (name) => readFile(name, false), overrides);
}

/** Returns a node for each server that the files name and the lab file does not, if it is on a segment of the lab. */
function deriveMissingServers(
  cluster: Cluster,
  reloads: DeriveContext['reloads'],
  file: DeclaredLab,
  resolver: Resolver,
  { servers = [], machines = [] }: LabOverrides,
): Record<string, RawNode> {
  const { raw, nodes } = resolver;
  const tested = cluster.services.filter((service) => !file.untested?.includes(getServiceSubject(service)));
  const named = [
    ...omitDeclaredServers(tested, file)
      .flatMap(listServers)
      .map(({ address }) => address),
    ...listBackendHosts(cluster, reloads).flatMap((host) => parseAddress(host) ?? []),
  ];
  // A running lab gets no further nodes.
  const isRunning = machines.some(({ node, isSaved }) => !isSaved && file.nodes[node]?.kind === 'director');
  const addresses = [...servers.flatMap((server) => parseAddress(server) ?? []), ...(isRunning ? [] : named)];
  const added: Record<string, RawNode> = {};
  for (const address of uniqueBy(addresses, ({ text }) => text)) {
    const { segment, subnet } = resolver.findSubnet(address) ?? {};
    if (!segment || !subnet || describeReservedAddress(subnet, address)) continue;
    if (includesAddress(cluster.vips, address) || findNodeByAddress({ nodes }, address.text)) continue;
    const sibling = Object.values(raw.nodes).find((node) => node.kind === 'realserver' && node[segment]);
    const name = findUnusedName('rs', Object.keys({ ...raw.nodes, ...added }));
    const node: Pick<RawNode, 'kind' | 'routes'> = { kind: 'realserver', routes: sibling?.routes };
    added[name] = Object.assign({ [segment]: address.text }, node);
  }
  return added;
}

/** Leaves out the servers that the lab file declares. A stand-in could repair one that is broken on purpose. */
function omitDeclaredServers(services: readonly VirtualServerConfig[], file: DeclaredLab) {
  return services.map((service) => {
    const declared = findWholeService(file, service);
    return declared ? { ...service, realServers: [], sorry: declared.sorry ? undefined : service.sorry } : service;
  });
}

/** Returns a reader that has the directors' and the routers' own files too. Another would refuse those outside the lab's folder. */
function createReader({ cluster, file }: DeriveContext, access: FileAccess): ReferencedFileReader {
  const readFile = access.createReader();
  return (name, mayBeExternal) => {
    for (const { name: node, derived, dpvsConf, conf, routing } of cluster.directors) {
      const own = file.nodes[node];
      if (routing && listRoutingKeys(own)[0]?.name === name) return ok(routing.file);
      if (derived) continue;
      const text = dpvsConf && own?.dpvs_conf === name ? readConfigText(dpvsConf, undefined) : undefined;
      if (text !== undefined) return ok({ bytes: Buffer.from(text), mode: 0o644 });
      const main = [own?.keepalived].flat()[0] === name && conf?.files[0];
      if (main) return ok(toLocalFile(main));
    }
    const isRouterFile = Object.values(file.nodes).some(
      (node) => node.kind === 'switch' && listRoutingKeys(node)[0]?.name === name,
    );
    const routerFile = isRouterFile ? access.locate(name) : undefined;
    if (routerFile?.ok) return ok({ bytes: Buffer.from(readConfigText(routerFile.value, undefined)), mode: 0o644 });
    return readFile(name, mayBeExternal);
  };
}

/** @param rejected The definitions that an earlier attempt has found untestable. */
function listDefinitions(context: DeriveContext, rejected: readonly Definition[] = []): readonly Definition[] {
  const findRejected = ({ subject }: Definition) => rejected.find((one) => one.subject === subject);
  const services = deriveVirtualServices(context).map((service) => ({
    ...service,
    obstacle: service.obstacle ?? findRejected(service)?.obstacle,
  }));
  const snat = deriveSnatRules(context);
  // A declaration with only a mark says which packets a virtual server gets, and is no further service.
  const declared = Object.entries(context.file.services ?? {});
  const unmarked = Object.fromEntries(declared.filter(([, { mark, reals }]) => mark === undefined || reals));
  // No file shows the sockets of a saved director. The routers must be set up for its VIPs all the same.
  const hasKnownSockets = !context.machines.some(({ isSaved }) => isSaved);
  const servesTraffic =
    context.proxies[0] ||
    [...services, ...snat].some(({ obstacle }) => !obstacle) ||
    listDeclaredVips({ ...context.file, services: unmarked }).length > 0 ||
    getDirectors(context).some(({ programs, serve, isBlank }) =>
      isBlank ? hasKnownSockets : programs || serve.length > 0,
    );
  const daemonServices = deriveDaemonServices(context);
  const servedVips = daemonServices.flatMap(({ value }) => value?.vip ?? []);
  const floatingProbes = deriveProbeServices(context).filter(({ value }) => !servedVips.includes(value?.vip ?? ''));
  const probes = servesTraffic ? [] : [...floatingProbes, ...deriveAnycastProbes(context, servedVips)];
  chooseTransitRequests(context);
  const all = addStageRoutes(
    [...services, ...deriveProxyServices(context), ...daemonServices, ...withAdmittedPorts(probes, context)],
    context,
  );
  return [...all, ...snat, ...deriveInstances(context)];
}

/** If the model has taken none of the services, probes measure the failovers instead. Returns undefined if there is no need. */
function addProbes(
  candidates: readonly Definition[],
  resolved: readonly Definition[],
  context: DeriveContext,
): readonly Definition[] | undefined {
  const hasService = (some: readonly Definition[]) =>
    some.some(({ section, obstacle }) => section === 'services' && obstacle === undefined);
  if (!hasService(candidates) || hasService(resolved)) return undefined;
  const definitions = applyDeclarations(listDefinitions(context, resolved), context);
  return definitions.length > candidates.length ? definitions : undefined;
}

/** Returns whether a lab file promises by itself to survive a fault. Blank nodes promise nothing until they have been read. */
function declaresRedundancy(lab: Lab): boolean {
  return lab.scenario.length > 0 && hasRedundancy(lab) && !hasUnreadNodes(lab) && !lab.startsUnconfigured;
}

/** Returns a lab file without the services that wait for its blank directors, or undefined if another one lacks a key. */
function omitMarkDeclarations(file: DeclaredLab, errors: LabErrors): LabFileContent | undefined {
  const deferred = listMarkDeclarations(errors.source.value);
  if (deferred.length === 0) return file as LabFileContent;
  const { services = {}, snat = {}, vrrp = {} } = file;
  const others = Object.fromEntries(Object.entries(services).filter(([name]) => !deferred.includes(name)));
  const sections = validateSections(errors, { services: others, snat, vrrp });
  return sections && { ...file, ...sections };
}

/**
 * Builds the model of a validated lab file from the files that its nodes name.
 * @param errors Those of the lab file so far.
 */
function deriveLab(original: DeclaredLab, errors: LabErrors, access: FileAccess, overrides: LabOverrides): LoadResult {
  const { source } = errors;
  const { machines = [] } = overrides;
  if (!namesProgramFiles(original) && machines.length === 0) {
    const complete = omitMarkDeclarations(original, errors);
    if (!complete) return fail(errors.list());
    const resolver = resolveTopology(toRawLab(complete), errors, access.createReader(), overrides);
    const lab = resolveModel(resolver);
    if (!lab.ok) return lab;
    if (original.scenario || !declaresRedundancy(lab.value)) return ok({ lab: lab.value, remarks: [] });
  }
  const declared = previewTopology(source, original, access, overrides);
  const notes = new ImportNotes();
  const given = { source, file: original, nodes: declared.nodes, machines };
  const {
    cluster,
    hosts,
    inputs,
    firewalls,
    reloads,
    tables,
    errors: fileErrors,
  } = readDirectors(given, access, notes, overrides.learnedNetworks);
  if (!cluster) return fail([...fileErrors, ...notes.listErrors()]);
  const findMachine = ({ name }: LabNode) => machines.find(({ node }) => node === name);
  // What blank directors use was not known when the other nodes started, unless their saved files have said so.
  const isTyped = getDirectors(declared).some(findMachine) && !original.stand_ins;
  const added = isTyped ? {} : deriveMissingServers(cluster, reloads, original, declared, overrides);
  const services = { ...declareListeners({ ...given, cluster }), ...original.services };
  const file = { ...original, services, nodes: { ...original.nodes, ...added } };
  const previewed = Object.keys(added).length > 0 ? previewTopology(source, file, access, overrides) : declared;
  const dataPlanes = readDataPlanes({ ...given, cluster }, declared.segments);
  const withDataPlane = (node: LabNode) => ({ ...node, ...dataPlanes.get(node.name) });
  const nodes = previewed.nodes.map((node) => {
    const machine = findMachine(node);
    return machine ? withMachine(withDataPlane(node), machine) : node;
  });
  const topology = { cluster, source, file, nodes, machines };
  const folders = mapProgramFolders({ ...topology, hosts, inputs }, access);
  const context: DeriveContext = {
    ...topology,
    proxies: listProxies(topology, overrides.proxyObservations),
    daemons: listDaemons(topology, folders, overrides.daemonObservations),
    jobs: listJobs(topology, folders, overrides.jobObservations),
    accepted: [...(file.untested ?? []), ...listFtpDataSubjects(cluster)],
    scriptStandIns: overrides.scriptStandIns ?? [],
    scriptDependencies: overrides.scriptDependencies ?? [],
    replacedScripts: overrides.replacedScripts ?? [],
    runningRules: overrides.runningRules ?? [],
    proxyProcess: file.proxy_process,
    notes,
    plans: new Map(),
    hosts,
    inputs,
    firewalls,
    reloads,
    openFolder(path) {
      const isMirrored = [...hosts.values()].some(({ folder }) => isInsideFolder(path, folder.path));
      return new ConfigFolder(path, { allowOutside: access.allowOutside, inputs, isMirrored });
    },
  };
  const candidates = applyDeclarations(listDefinitions(context), context);
  if (notes.diagnostics.count > 0) return fail(notes.listErrors());
  const buildBackend = planBackends(context);
  const resolve = (some: readonly Definition[]) =>
    resolveDefinitions(some, context, (raw, labErrors, services) => {
      const probePorts = listProbePorts(some);
      const served = omitDeclaredServers(services, file);
      const completeNode = (node: LabNode) => {
        const machine = findMachine(node);
        const director = cluster.directors.find(({ name }) => name === node.name);
        if (machine) return withTableManager(withMachine(withDataPlane(node), machine, director), director);
        if (isTyped && node.kind !== 'director') return node;
        const scriptTraces = overrides.scriptTraces?.filter((trace) => trace.node === node.name) ?? [];
        const traced = scriptTraces.length > 0 ? { ...node, scriptTraces } : node;
        return withFirewall(
          withServerStandIns(
            withJobs(withDaemons(withHostFolder(traced, context), context), context),
            served,
            probePorts,
            buildBackend,
            context,
          ),
          context,
        );
      };
      const resolver = resolveTopology(raw, labErrors, createReader(context, access), overrides, completeNode);
      return resolveModel(resolver, (instance) => withMemberSettings(instance, context));
    });
  const firstAttempt = resolve(candidates);
  const withProbes = addProbes(candidates, firstAttempt.definitions, context);
  const { result: resolved, definitions } = withProbes ? resolve(withProbes) : firstAttempt;
  if (!resolved.ok) return resolved;
  if (notes.diagnostics.count > 0) return fail(notes.listErrors());
  const { proxyObservations, daemonObservations, jobObservations } = overrides;
  const jobs = listUnobservedJobs(context);
  const daemons = listUnobservedDaemons(context);
  const isOnMachine = ({ node }: { readonly node: string }) => machines.some((machine) => machine.node === node);
  const blankProxies = context.proxies
    .filter(isOnMachine)
    .map(({ node, program, hints }) => ({ node, program, hints }));
  const proxies = context.proxies
    .filter((proxy) => !isOnMachine(proxy))
    .map((proxy) => toUserProxy(proxy, context, proxyObservations !== undefined));
  const reachable = withBlockedVips(resolved.value, context);
  const lab = {
    ...completeLab(withCheckRounds(withServerHealthChecks(reachable, context), context), definitions, context),
    ...(proxies[0] && { proxies }),
    ...(blankProxies.length > 0 && { blankProxies }),
    ...(proxyObservations && { proxyObservations }),
    ...(daemons.length > 0 && { daemons }),
    ...(daemonObservations && { daemonObservations }),
    ...(jobs.length > 0 && { jobs }),
    ...(jobObservations && { jobObservations }),
  };
  // Lint rules report the rejected keywords, and those warnings can be suppressed.
  const rejections = new Set(notes.rejectedKeywords.map(({ message }) => message));
  const remarks = notes.getWarnings().filter(({ kind, text }) => kind === 'remark' && !rejections.has(text));
  if (lab.scenario[0] || file.scenario || (proxies[0] && !proxyObservations) || machines.length > 0)
    return ok({ lab, tables, remarks: remarks.map(formatImportWarning) });
  const origin = toDisplayPath(cluster.directors[0]?.config.file || source.file);
  const reasons = (lab.findings ?? []).map(({ subject, actual }) => ({
    file: origin,
    // A finding about a line begins with its location.
    message:
      subject.startsWith('line ') && actual.includes(subject.slice('line '.length)) ? actual : `${subject}: ${actual}`,
  }));
  // Without a lab, no lint rule can name this cause.
  const misread = cluster.directors.flatMap(({ config }) => flattenTree(config.tree)).find(hasNoBreakSpace)?.location;
  if (misread)
    reasons.unshift({
      file: formatConfigLocation(misread),
      message: 'keepalived ignores this line and any other that is indented with no-break spaces (U+00A0)',
    });
  const isUnsupported = !misread && lab.findings?.some(({ verdict }) => verdict === 'inconclusive');
  const hasRefusedRules = (lab.findings ?? []).some(
    (finding) => finding.verdict === 'failed' && finding.facts.some((fact) => fact.startsWith('refused-command ')),
  );
  const startup = isUnsupported || hasRefusedRules ? listStartupSteps(lab, hasRefusedRules) : [];
  if (startup.length > 0)
    return ok({ lab: { ...lab, scenario: startup }, tables, remarks: remarks.map(formatImportWarning) });
  const message = "nothing to test: the directors' files have no service or VRRP instance that a lab supports";
  return fail([{ file: origin, message, ...(isUnsupported && { isUnsupported }) }, ...reasons]);
}

/** Adds what the directors' files need on a node. `services` are those that the lab tests. */
function withServerStandIns(
  node: LabNode,
  services: readonly VirtualServerConfig[],
  probePorts: LabNode['serve'],
  buildBackend: ReturnType<typeof planBackends>,
  context: DeriveContext,
) {
  const withProxies = (base: LabNode) =>
    context.proxies
      .filter((proxy) => proxy.node === node.name)
      .reduce((own, proxy) => withProxy(own, proxy, context), base);
  const base = withResponder(node, services, probePorts, context);
  const server = withServerPorts(node.kind === 'director' ? base : withProxies(base), services, context);
  const backend = extendNode(server, buildBackend(server));
  const director = context.cluster.directors.find(({ name }) => name === node.name);
  if (!director) return backend;
  // A derived backup would repeat the notes of its original, with the line numbers of a generated text.
  const own = director.derived ? { ...context, notes: new ImportNotes() } : context;
  const plan = planScripts(director, node, own);
  context.plans.set(node.name, plan);
  const announcing = withoutFailedChecks(withRoutingFiles(backend, director, context), context);
  const routed = withTableNames(announcing, director, context);
  const balancer = withBalancerFiles(extendNode(routed, { ...plan.extension, serve: probePorts }), director, own);
  const complete = withProxies(withClaims(withTableManager(balancer, director), director, context));
  const scripted = withScriptStandIns(withNamedInputs(complete, director, context), plan);
  const unlimited = withoutLowLimits(withStandInDigests(scripted, services, context), services);
  const retargeted = withoutForeignTargets(unlimited, director, services);
  const edited = withoutAbsentSources(retargeted, director, context);
  const adapted = withLipPorts(edited, director, own);
  return withSwitchedProxies(withVirtualMacs(adapted, director), director, context);
}
