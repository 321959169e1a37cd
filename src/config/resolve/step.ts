import { isUtf8 } from 'node:buffer';
import { dirname, normalize } from 'node:path';
import { parseFault } from '../../cluster/faults/parse.ts';
import { isNodeResponsive } from '../../cluster/faults/server-effects.ts';
import { countExtraClientAddresses } from '../../core/model/client-addresses.ts';
import { listVipDirectors, withDerivedServices } from '../../core/model/derived-services.ts';
import type { DriverName, StepKeyword } from '../../core/model/keywords.ts';
import {
  getAddressFamily,
  getNode,
  getRealServerName,
  getVrrpMemberNames,
  listServices,
  listVrrpAddresses,
} from '../../core/model/lookup.ts';
import type { UserFile } from '../../core/model/node.ts';
import { isSocket } from '../../core/model/proxy.ts';
import { getServerAddress } from '../../core/model/proxy-servers.ts';
import { listStickyServices } from '../../core/model/scheduling.ts';
import { isVirtualService, type Service, type VirtualService } from '../../core/model/service.ts';
import {
  type DamageLimits,
  DEFAULT_LOAD,
  DEFAULT_LOAD_DURATION_MS,
  type DocumentedOutput,
  type Expectation,
  type Fault,
  type FaultStep,
  isSelected,
  KEEPALIVED,
  type Load,
  type ServiceSelection,
  type Step,
} from '../../core/model/step.ts';
import { masterDownIntervalMs, soleMasterConfirmationMs, type VrrpInstance } from '../../core/model/vrrp.ts';
import { describeMatchingModes } from '../../core/modes/index.ts';
import { formatMs } from '../../core/net/duration.ts';
import { formatList } from '../../core/text/format.ts';
import { isParentLine, normalizeOutputLines, substituteNames, subtractLines } from '../../core/text/output-diff.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { canHoldIdleConnections, isConnectionless } from '../../nodes/apps/index.ts';
import { findLoadProblem } from '../../nodes/apps/load.ts';
import { toUserFile } from '../../programs/common/config-folder.ts';
import { getDriversOrDefault } from '../../programs/drivers/index.ts';
import { KEEPALIVED_BUILDS } from '../../programs/keepalived/builds.ts';
import type { RawLab } from '../schema/lab.ts';
import type { RawStep } from '../schema/step.ts';
import type { YamlPath } from '../source.ts';
import { NO_CLIENT_MESSAGE } from './app.ts';
import { type Resolver, requireAddress } from './resolver.ts';

/** Resolves one kind of step. On failure, it reports its errors and returns undefined. */
type StepResolver<K extends StepKeyword> = (scope: Resolver, raw: RawStep<K>) => Step | undefined;

const stepResolvers: { readonly [K in StepKeyword]: StepResolver<K> } = {
  contract: resolveContractStep,
  fault: resolveFaultStep,
  check: resolveCheckStep,
  persistence: resolvePersistenceStep,
  // Shorthand for a `check` step with a `run` expectation.
  run: (scope, run) => resolveCheckStep(scope.root.at(...scope.path.slice(0, -1)), { run }),
  arp: resolveArpStep,
  load: resolveLoadStep,
  idle: resolveIdleStep,
  upgrade: resolveUpgradeStep,
};

/** Resolves the scenario. The default is one contract step for each service and SNAT rule, or else VRRP instance. */
export function resolveSteps(resolver: Resolver): readonly Step[] {
  const { lab } = resolver;
  if (resolver.raw.scenario && resolver.raw.accept)
    resolver.rejectKey('accept', '"accept" applies only to the default scenario; set `outage` on your own steps');
  const forwarding = [...listServices(lab), ...lab.snat];
  const steps: NonNullable<RawLab['scenario']> =
    resolver.raw.scenario ?? (forwarding[0] ? forwarding : lab.vrrp).map(({ name }) => ({ contract: name }));
  return steps.flatMap(({ probe, driver, covers, ...kinds }, i) => {
    const scope = resolver.atStep(i);
    const [keyword] = Object.keys(kinds) as [StepKeyword];
    const step = stepResolvers[keyword](scope.at(keyword), kinds[keyword] as never);
    const hint = step?.kind === 'fault' ? '; use outage to say what a fault may interrupt' : '';
    if (probe === false && keyword !== 'run' && keyword !== 'check')
      scope.rejectKey('probe', `"probe" applies only to run and check steps${hint}`);
    if (!step || !usesDriver(scope, driver)) return [];
    return {
      ...step,
      ...(resolver.raw.scenario && { indexInFile: i }),
      ...(covers && { covers: [covers].flat() }),
      ...(probe === false && { isUnprobed: true }),
    };
  });
}

/** Finds a virtual service by name, or reports an error. */
function resolveVirtualServiceName(scope: Resolver, name: string): VirtualService | undefined {
  const service = scope.resolveServiceName(name);
  if (!service || isVirtualService(service)) return service;
  return scope.reject(`service "${name}" has no mode, and therefore no table or real servers`);
}

/** Resolves a step's `service` and `vip`. Also returns the selected services, as far as the lab file shows them. */
function resolveSelection(
  scope: Resolver,
  raw: Pick<RawStep<'idle'>, 'service' | 'vip'>,
): { readonly selection: ServiceSelection; readonly selected: readonly Service[] } {
  const services = raw.service === undefined ? undefined : [raw.service].flat();
  const vip = raw.vip && requireAddress(raw.vip).text;
  const selection = { ...(services && { services }), ...(vip && { vip }) };
  for (const name of services ?? []) scope.at('service').resolveServiceName(name);
  if (services && vip) scope.rejectKey('vip', 'vip and service are mutually exclusive; remove one of them');
  const scenario = [{ kind: 'idle', durationMs: 0, flow: 'survives', ...selection } as const];
  const candidates = listServices(withDerivedServices({ ...scope.lab, scenario }));
  const selected = candidates.filter((s) => isSelected(selection, s));
  if (vip && !services && !scope.isIncomplete('nodes', 'services', 'vrrp')) validateVip(scope.at('vip'), vip, selected);
  return { selection, selected };
}

/** A director's own script or program may move an address, or listen on a port, that the lab file does not show. */
function validateVip(scope: Resolver, vip: string, selected: readonly Service[]): void {
  const directors = listVipDirectors(scope.lab, vip);
  const floating = listVrrpAddresses(scope.lab);
  const vips = [...new Set([...listServices(scope.lab).map((s) => s.vip), ...floating])];
  if (scope.lacks('client')) scope.reject(NO_CLIENT_MESSAGE);
  else if (directors.some((d) => d.setup || d.programs)) return;
  else if (!vips.includes(vip))
    scope.reject(`no service or VRRP instance has ${vip}${vips[0] ? `; the VIPs are ${vips.join(', ')}` : ''}`);
  else if (selected.length === 0)
    scope.reject(`nothing responds on ${vip}; add serve: [80/tcp] to ${formatList(directors.map((d) => d.name))}`);
}

/** Reports a step that needs more client addresses than the client's subnet has free. */
function validateClientAddressCount(scope: Resolver, service: Service, count: number): void {
  const available = countExtraClientAddresses(scope.lab, service, count) ?? count;
  if (available < count)
    scope.reject(
      `this step needs ${count} extra client addresses, but the subnet has room for ${available}; use a larger subnet`,
    );
}

/** Returns whether a step or expectation with this `driver` key applies to the lab. */
function usesDriver({ nodes }: Resolver, driver: DriverName | undefined): boolean {
  return driver === undefined || nodes.some((node) => node.driver === driver);
}

function resolveArpStep(scope: Resolver, raw: RawStep<'arp'>): Step {
  scope.at('from').resolveNodeName(raw.from);
  if (getAddressFamily(raw.address) === 6)
    scope.reject(
      'address',
      'ARP applies only to IPv4; to see which nodes respond for an IPv6 VIP, use a contract step (check vip.arp)',
    );
  return { kind: 'arp', ...raw };
}

function resolveContractStep(scope: Resolver, name: string): Step | undefined {
  const isIn = (section: 'snat' | 'vrrp') =>
    scope.lab[section].some((s) => s.name === name) || scope.isInvalidEntry(section, name);
  if (isIn('snat')) return { kind: 'snat', rule: name };
  if (listServices(scope.lab).some((s) => s.name === name)) return { kind: 'contract', service: name };
  if (isIn('vrrp')) return { kind: 'vrrp', instance: name };
  // This reports the name, and suggests the closest of all three kinds.
  const alternatives = [...scope.lab.snat, ...scope.lab.vrrp].map((entry) => entry.name);
  scope.resolveServiceName(name, alternatives);
  return undefined;
}

function resolveIdleStep(scope: Resolver, raw: RawStep<'idle'>): Step {
  const { selection, selected } = resolveSelection(scope, raw);
  if (selected[0] && !selected.some(canHoldIdleConnections))
    scope.rejectKey(
      `service "${selected[0].name}" runs ${selected[0].app} over ${selected[0].protocol}; only HTTP and MySQL connections can be kept idle`,
    );
  return { kind: 'idle', ...selection, durationMs: raw.for, flow: raw.flow ?? 'survives' };
}

type RawLoad = Exclude<RawStep<'load'>, string>;

function resolveLoad(scope: Resolver, service: Service | undefined, raw: RawLoad | true, durationMs?: number): Load {
  const { rate = DEFAULT_LOAD.requestsPerSecond, connections = Math.min(rate, DEFAULT_LOAD.connections) } =
    raw === true ? {} : raw;
  const load = { requestsPerSecond: rate, connections };
  const problem = service && findLoadProblem(service, load, durationMs);
  if (problem !== undefined) scope.reject(problem);
  return load;
}

function resolveLoadStep(scope: Resolver, raw: RawStep<'load'>): Step {
  const options = typeof raw === 'string' ? { service: raw } : raw;
  const { selection, selected } = resolveSelection(scope, options);
  if (selected.length + Object.keys(selection).length === 0 && !scope.isIncomplete('services'))
    scope.reject('the lab has no service to send requests to');
  const durationMs = options.duration ?? DEFAULT_LOAD_DURATION_MS;
  return { kind: 'load', ...selection, load: resolveLoad(scope, selected[0], options, durationMs), durationMs };
}

function resolvePersistenceStep(scope: Resolver, name: string): Step | undefined {
  const service = resolveVirtualServiceName(scope, name);
  if (!service) return undefined;
  const { persistence, scheduler, realServers } = service;
  if (!persistence) scope.reject(`service "${name}" has no persistence`);
  if (!['rr', 'wrr'].includes(scheduler) || new Set(realServers.map((s) => s.weight)).size > 1)
    scope.reject(
      `a client is guaranteed to move only with scheduler rr, or wrr with equal weights; service "${name}" uses ${scheduler}`,
    );
  const { timeouts: raw } = scope.raw;
  const timeouts = raw && { tcp: raw.tcp / 1000, fin: raw.fin / 1000, udp: raw.udp / 1000 };
  for (const driver of getDriversOrDefault(scope.lab.nodes)) {
    const lingerMs = driver.connectionLingerMs(service, timeouts ?? driver.defaultTimeouts);
    if (!persistence || lingerMs <= persistence.timeoutMs) continue;
    const needsOtherMode = driver.connectionLingerMs(service, { tcp: 0, fin: 0, udp: 0 }) > persistence.timeoutMs;
    const otherModes = describeMatchingModes((m) => m.forwardingPath.replySender === 'real-server', 'or');
    scope.reject(
      `driver ${driver.name} retains closed ${service.mode} connections and their persistence template for ${formatMs(lingerMs)}, longer than the persistence timeout of ${formatMs(persistence.timeoutMs)}; this step needs shorter \`timeouts:\`${needsOtherMode ? ` and mode ${otherModes}` : ''}`,
    );
  }
  if (realServers.length < 2) scope.reject(`service "${name}" has only one real server, so a client cannot move`);
  return { kind: 'persistence', service: name };
}

/** Minimum number of clients needed to verify that clients stay on their real servers. */
const MIN_AFFINITY_CLIENTS = 4;

type RawOptions = Exclude<RawStep<'fault'>, string>;

function resolveFaultStep(scope: Resolver, raw: RawStep<'fault'>): FaultStep | undefined {
  const options: RawOptions = typeof raw === 'string' ? { inject: raw } : raw;
  const resolveFault = (text: string, keys: YamlPath) => {
    const parsed = parseFault(text, scope.lab, { defersRoles: true });
    if (!parsed.ok && !scope.isIncomplete('nodes')) scope.reject(keys, parsed.error);
    return parsed.ok ? [parsed.value] : [];
  };
  const injectKeys = typeof raw === 'string' ? [] : ['inject'];
  const faults = [options.inject].flat().flatMap((text) => resolveFault(text, injectKeys));
  const { during_recovery: recovery, failback } = options;
  const [interruption] = recovery ? resolveFault(recovery.inject, ['during_recovery', 'inject']) : [];
  const { selection, selected } = resolveSelection(scope, options);
  const clients = options.clients && [options.clients].flat();
  for (const client of clients || []) scope.at('clients').resolveNodeName(client, 'client');
  validateOptions(scope, options, faults, selected);
  if (options.sticky) validateStickiness(scope.at('sticky'), selected);
  const configFile = scope.at('with').readUserFile(options.with);
  const [first, ...others] = faults.map((f) =>
    configFile && f.kind === 'reload' ? withConfigFile(scope, f, configFile) : f,
  );
  if (!first) return undefined;
  const resolveExpectations = (key: 'during' | 'healed') =>
    (options[key] ?? []).flatMap((e, i) => resolveExpectation(scope.at(key, i), e) ?? []);
  return {
    kind: 'fault',
    faults: [first, ...others],
    ...(interruption && { interruption: { fault: interruption, afterMs: recovery?.after ?? 0 } }),
    ...selection,
    ...(clients && { clients }),
    ...resolveLimits(options),
    ...(failback && { failback: resolveLimits(failback) }),
    flows: options.flows ?? 1,
    expectsSameServer: options.sticky ?? false,
    ...(options.split_brain && { expectsSplitBrain: true }),
    during: resolveExpectations('during'),
    healed: resolveExpectations('healed'),
    repeat: options.repeat ?? 1,
    ...(options.load && { load: resolveLoad(scope.at('load'), selected[0], options.load) }),
  };
}

/** Returns a reload that installs a file, and those of its includes that are new to the node. */
function withConfigFile(scope: Resolver, fault: Fault, configFile: UserFile): Fault {
  const { program = '' } = fault;
  const node = getNode(scope.lab, fault.node);
  const [replaced = '.', ...kept] = [scope.raw.nodes[node.name]?.[program] ?? []].flat();
  const { includes = [], backends } = scope.options.readReloadFiles?.(program, [configFile.path, ...kept], node) ?? {};
  // In the same folder, an include can differ from the node's only because the lab file's `files` say so.
  const isSameFolder = dirname(normalize(replaced)) === dirname(normalize(configFile.path));
  const includedFiles: Record<string, UserFile> = {};
  for (const [path, local] of includes) {
    const file = toUserFile(local);
    const installed = node.files[path];
    if (!installed || (!isSameFolder && installed.base64 !== file.base64)) includedFiles[path] = file;
  }
  const servers = backends?.flatMap((backend) =>
    backend.servers
      .filter((server) => !isSocket(server))
      .map((server) => ({
        backend: backend.name,
        name: server.name ?? '',
        address: getServerAddress(scope.lab, server),
        port: server.port,
      })),
  );
  return { ...fault, configFile, includedFiles, ...(servers && { servers }) };
}

function validateOptions(scope: Resolver, raw: RawOptions, faults: Fault[], selected: readonly Service[]): void {
  for (const [i, { text, node }] of faults.entries()) {
    const earlier = faults.slice(0, i).find((f) => f.text === text || (f.node === node && !isNodeResponsive(f)));
    if (earlier) scope.rejectKey('inject', `${text} can have no effect while ${earlier.text} is active`);
  }
  if (raw.during_recovery && faults.length > 1)
    scope.rejectKey('during_recovery', 'a recovery can only be interrupted after a single fault');
  const reloads = faults.filter(({ kind }) => kind === 'reload');
  if (raw.with && faults[0] && !reloads[0])
    scope.rejectKey('with', `${faults[0].kind} takes no file; only reload does`);
  const takesFile = ({ node, program }: Fault) =>
    program === KEEPALIVED || getNode(scope.lab, node).programs?.some(({ name, check }) => name === program && check);
  if (raw.with && !reloads.every(takesFile))
    scope.rejectKey('with', 'only a reload of keepalived, or of a proxy that `haproxy` or `nginx` names, takes a file');
  if (raw.flow && raw.outage === 'until-healed')
    scope.rejectKey(
      'flow',
      'established connections are not checked when the outage lasts until the fault is healed; remove flow',
    );
  const hasOnlyUdp = selected.length > 0 && selected.every(isConnectionless);
  if (hasOnlyUdp && [raw.flow, raw.failback?.flow].includes('breaks'))
    scope.rejectKey(
      raw.flow === 'breaks' ? 'flow' : 'failback',
      'UDP has no connections that could break; remove `flow: breaks`, or select a TCP service',
    );
  const names = selected.map((s) => s.name);
  if (typeof raw.outage === 'object' && !scope.isIncomplete('services'))
    for (const name of Object.keys(raw.outage).filter((key) => !names.includes(key)))
      scope.rejectKey(['outage', name], `the step selects no service "${name}"${didYouMean(name, names)}`);
}

function validateStickiness(scope: Resolver, selected: readonly Service[]): void {
  const sticky = listStickyServices(selected);
  for (const service of sticky) validateClientAddressCount(scope, service, MIN_AFFINITY_CLIENTS);
  if (selected[0] && !sticky[0])
    scope.reject(
      `service "${selected[0].name}" has neither persistence nor a hashing scheduler, so clients do not stay on the same real server`,
    );
}

function resolveLimits({ outage, flow }: Pick<RawOptions, 'outage' | 'flow'>): DamageLimits {
  return { ...(flow && { flow }), ...(outage !== undefined && { outage }) };
}

/** An upgrade is a fault that stops keepalived, and is healed with another version. */
function resolveUpgradeStep(scope: Resolver, raw: RawStep<'upgrade'>): Step | undefined {
  const { node, keepalived, ...options } = raw;
  const director = scope.at('node').resolveNodeName(node, 'director');
  if (!director) return undefined;
  if (director.manual) scope.reject('node', `"${node}" is manual, so lvslab does not run its keepalived`);
  const upgrade = scope.at('keepalived').resolveProgramBuild(KEEPALIVED_BUILDS, keepalived, director);
  const step = resolveFaultStep(scope, { ...options, inject: `stop:${node}/${KEEPALIVED}` });
  return step && upgrade !== undefined ? { ...step, upgrade } : undefined;
}

type RawExpectation = RawStep<'check'>;

/** Each option, with the kind of expectation that it applies to. */
const OPTION_OWNERS = [
  ['instance', 'master'],
  ['by', 'responds'],
  ['from', 'responds'],
  ['real', 'weight'],
  ['service', 'weight'],
] as const;

/** Added to the time that VRRP or a health check may take. */
export const MARGIN_MS = 1000;

/** Time for a service to start or stop responding, or for a table to match. */
const DEFAULT_TIMEOUT_MS = 3000;

function resolveCheckStep(scope: Resolver, raw: RawExpectation): Step | undefined {
  const expect = resolveExpectation(scope, raw);
  return expect && { kind: 'check', expect };
}

/** Resolves an expectation. Returns undefined if it has errors or applies to another driver. */
function resolveExpectation(scope: Resolver, raw: RawExpectation): Expectation | undefined {
  for (const [key, owner] of OPTION_OWNERS)
    if (raw[key] !== undefined && raw[owner] === undefined)
      scope.rejectKey(key, `"${key}" applies only to ${owner} and has no effect here`);
  if (raw.within !== undefined && raw.run?.within !== undefined)
    scope.rejectKey('within', '"within" is already set inside run; specify it only once');
  if (!usesDriver(scope, raw.driver)) return undefined;
  if (raw.master) return resolveMaster(scope, raw, [raw.master].flat());
  if (raw.weight !== undefined) return resolveWeight(scope, raw, raw.weight);
  if (raw.responds !== undefined) {
    const { from } = raw;
    const by = [raw.by ?? []].flat();
    for (const name of by) scope.at('by').resolveNodeName(name);
    const service = scope.at('responds').resolveServiceName(raw.responds);
    if (!service) return undefined;
    if (from === 'one-port' && !isConnectionless(service))
      scope.reject(
        'from',
        `"${service.name}" is not a UDP service; a client cannot immediately reuse a TCP or SCTP port`,
      );
    if (typeof from === 'number') validateClientAddressCount(scope.at('from'), service, from);
    return { kind: 'responds', service: service.name, by, ...(from && { from }), ...resolveTiming(raw) };
  }
  if (raw.unreachable !== undefined) {
    const service = scope.at('unreachable').resolveServiceName(raw.unreachable);
    return service && { kind: 'unreachable', service: service.name, ...resolveTiming(raw) };
  }
  if (raw.output) {
    const documentedOutput = resolveDocumentedOutput(scope.at('output'), raw.output);
    return documentedOutput && { kind: 'output', documentedOutput, ...resolveTiming(raw) };
  }
  if (!raw.run) return undefined;
  const { on, command, title = `${on}: ${command}`, exit_code: exitCode = 0, matches, within = 0 } = raw.run;
  scope.at('run', 'on').resolveNodeName(on);
  const run = { node: on, command, title, exitCode, ...(matches !== undefined && { outputPattern: matches }) };
  return { kind: 'run', run, ...resolveTiming(raw, within) };
}

function resolveTiming(raw: RawExpectation, defaultTimeoutMs = DEFAULT_TIMEOUT_MS) {
  return { timeoutMs: raw.within ?? defaultTimeoutMs, intervalMs: raw.interval ?? 50, durationMs: raw.for ?? 0 };
}

function resolveWeight(scope: Resolver, raw: RawExpectation, weight: number | 'none'): Expectation | undefined {
  const { real } = raw;
  const service = resolveVirtualServiceName(scope.at('service'), raw.service ?? scope.lab.services[0]?.name ?? '');
  if (real === undefined) return scope.rejectKey('the real server is missing; add real: REALSERVER');
  if (!service) return undefined;
  const { name, realServers, health } = service;
  if (!realServers.some((s) => [getRealServerName(s), s.node].includes(real)))
    scope.reject('real', `"${real}" is not a real server of service "${name}"`);
  const budgetMs = health
    ? health.intervalMs + (health.retry + 1) * health.timeoutMs + health.retry * health.retryDelayMs
    : 0;
  return { kind: 'weight', service: name, node: real, weight, ...resolveTiming(raw, budgetMs + MARGIN_MS) };
}

/**
 * Returns the worst-case time for a change of master, including track script detection and the slowest member's timers.
 */
export function maxMasterChangeMs(vrrp: VrrpInstance): number {
  const electionMs = Math.max(...vrrp.members.map((m) => masterDownIntervalMs(vrrp, m.priority)));
  return (
    (vrrp.trackerDelayMs ?? 0) + vrrp.startupDelayMs + vrrp.preemptDelayMs + electionMs + soleMasterConfirmationMs(vrrp)
  );
}

function resolveMaster(scope: Resolver, raw: RawExpectation, nodes: string[]): Expectation | undefined {
  const { instance } = raw;
  const names = scope.lab.vrrp.map((v) => v.name);
  if (instance && !names.includes(instance) && !scope.isInvalidEntry('vrrp', instance))
    return scope.reject('instance', `there is no VRRP instance "${instance}"${didYouMean(instance, names)}`);
  const instances = scope.lab.vrrp.filter((v) => !instance || v.name === instance);
  if (instances.length === 0 && !scope.isIncomplete('vrrp')) scope.rejectKey('the lab has no VRRP instance');
  const isOutsider = (name: string) => instances.some((v) => !getVrrpMemberNames(v).includes(name));
  for (const name of nodes)
    if (scope.at('master').resolveNodeName(name, 'director') && isOutsider(name))
      scope.reject('master', `"${name}" is not a member of ${instances.map((v) => v.name).join(' and ')}`);
  const longestMs = Math.max(0, ...instances.map(maxMasterChangeMs));
  return { kind: 'master', nodes, ...(instance && { instance }), ...resolveTiming(raw, longestMs + MARGIN_MS) };
}

/** Resolves the expected output. Returns undefined if it has errors or applies to another driver. */
function resolveDocumentedOutput(
  scope: Resolver,
  raw: NonNullable<RawExpectation['output']>,
): DocumentedOutput | undefined {
  const { on, command, file, driver, rename = {} } = raw;
  const node = scope.at('on').resolveNodeName(on, driver && 'director');
  const content = scope.at('file').readUserFile(file);
  if (!content) return undefined;
  const bytes = Buffer.from(content.base64, 'base64');
  if (!isUtf8(bytes)) return scope.reject('file', `the file "${file}" is not UTF-8 text`);
  const text = new TextDecoder().decode(bytes);
  if (normalizeOutputLines(text).length === 0)
    return scope.reject('file', `the file "${file}" has no lines to compare`);
  for (const name of Object.keys(rename))
    if (substituteNames(text, { [name]: '' }) === text)
      scope.rejectKey(['rename', name], `the file "${file}" does not contain the name "${name}"`);
  const documented = normalizeOutputLines(substituteNames(text, rename));
  const omitted = normalizeOutputLines(substituteNames(raw.missing_lines ?? '', rename));
  for (const line of subtractLines(omitted, documented))
    scope.reject('missing_lines', `the file "${file}" has no line "${line}"`);
  const retained = subtractLines(documented, omitted);
  const added = normalizeOutputLines(raw.extra_lines ?? '');
  // A documented line may be repeated here as the parent of extra lines.
  const extra = added.filter((line) => !(retained.includes(line) && added.some((other) => isParentLine(line, other))));
  for (const line of subtractLines(extra, subtractLines(extra, retained)))
    scope.reject('extra_lines', `the file "${file}" already contains the line "${line}"`);
  return driver && node?.driver !== driver ? undefined : { node: on, command, file, lines: [...retained, ...extra] };
}
