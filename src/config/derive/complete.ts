// What no lab file can say: stand-ins, scripts, findings, timers, caveats and the default scenario.

import { basename } from 'node:path';
import { listNodePrograms } from '../../cluster/faults/enumerate.ts';
import { buildRoutingUnit } from '../../cluster/routing-unit.ts';
import { extendNodes, toInventedPart, withStandIns } from '../../cluster/stand-ins.ts';
import { toFact } from '../../core/model/facts.ts';
import { describeInventedPart } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, listServices } from '../../core/model/lookup.ts';
import type { Step } from '../../core/model/step.ts';
import type { Caveats, FileFinding, ProxyTimers } from '../../core/model/user-files.ts';
import { formatWarning, type Warning } from '../../core/model/warnings.ts';
import { mapStrings } from '../../core/text/escape.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { formatConfigLocation, formatImportWarning, type ImportNotes } from '../../programs/common/notes.ts';
import { namesProgramFiles } from '../declarations.ts';
import { listOmissions } from '../guesses.ts';
import type { Cluster } from '../import/cluster.ts';
import { noteMissingBackup } from '../import/derive-peers.ts';
import { getLongestDelays } from '../resolve/vrrp.ts';
import { withStickySteps } from './affinity.ts';
import { withAnnouncedRoutes } from './announced-routes.ts';
import {
  findBypassedListeners,
  findCheckerMismatches,
  findMissingServers,
  findSeparateSites,
  findTransportMismatches,
} from './backends.ts';
import { withServerFallbacks } from './boot-environment.ts';
import { withBootFiles } from './boot-files.ts';
import { findRemovedTargets } from './check-targets.ts';
import { noteUntestedChecks } from './checked-servers.ts';
import { findRemovedLimits } from './connection-limits.ts';
import type { Definition, DeriveContext, ScriptPlan } from './context.ts';
import { findInvalidDaemonLines } from './daemon-errors.ts';
import { noteDaemons } from './daemons.ts';
import { findMissingInterfaces, findUnloadableRules } from './firewall.ts';
import { findDistantServers, reviewHosts } from './hosts.ts';
import { withIdleTimeouts } from './idle-timeouts.ts';
import { listGuessedParts, listInventedParts, withInventedParts } from './invented-parts.ts';
import { noteJobs, withJobNeeds, withJobTimers } from './jobs.ts';
import { findAbsentServers, findFailedUnits, listMachineGaps, noteUnreadFiles, withMachineFacts } from './machines.ts';
import { withMailServers } from './mail.ts';
import { withMasterTables } from './master-tables.ts';
import { noteMissingIncludes } from './missing-files.ts';
import { listBfdDependencies, noteServerSettings, noteTableManagerControl, withBfdPeers } from './nodes.ts';
import { findReplacedDigests } from './pages.ts';
import { findAdaptedFiles, findIdleProxies, findVersionFallbacks, reviewBackends } from './proxy-findings.ts';
import { noteReloadedRoutes } from './reloads.ts';
import { findSchedulerConflicts } from './repeated-services.ts';
import { reviewResponses } from './responses.ts';
import { noteClientRoutes } from './routing-doubts.ts';
import { reviewRouting } from './routing-review.ts';
import { withDependencySteps, withDerivedScenario } from './scenario.ts';
import { findLenientStandIns, reviewReplacedTrackers } from './script-doubts.ts';
import { hasStandIn, listVipInstances } from './scripts.ts';
import { getServiceSubject } from './services.ts';
import { buildSourceMap } from './source-map.ts';
import { withStrandedAddresses } from './stranded-addresses.ts';
import { noteMachineSettings, withOneArmNatFinding } from './surroundings.ts';
import { withUpstreams } from './upstreams.ts';
import {
  findLoneInstances,
  findTwoWayScripts,
  noteLoneExcludedAddresses,
  noteMissingTakeoverScripts,
  noteUndeclaredAddresses,
  noteUnservedAddresses,
  withAnnouncementPauses,
  withUntestedIds,
} from './vrrp.ts';

/** Per kind. More would bury the verdict. */
const MAX_CAVEATS = 30;
/** Matches the entries of `untested` that no other caveat names. */
const UNLISTED_SUBJECT =
  /^(firewall|asymmetric routing)$|^(script|instance|snat|backend|file|program|unit|request|gateway|VIP|servers?|link|BGP) /;

/** Finds the entries that the lab cannot test and the statements that it cannot read, unless the lab file accepts that. */
function findUntestable(entries: readonly Definition[], { notes, accepted }: DeriveContext): FileFinding[] {
  const isRefused = ({ location }: Definition) => notes.refusals.some((refusal) => refusal.location === location);
  const blocked = entries
    .filter((entry) => !isRefused(entry))
    .flatMap(({ obstacle: text, ...entry }) => (text === undefined ? [] : { ...entry, text }));
  return uniqueBy([...notes.omissions, ...blocked], ({ subject }) => subject)
    .filter(({ subject }) => !accepted.includes(subject))
    .map(({ subject, text, location, correction }) => {
      const advice = correction ?? `to accept that, add \`untested: ["${subject}"]\` to the lab file`;
      const actual = `${location ? `${formatConfigLocation(location)}: ` : ''}${notes.redact(text)}; ${advice}`;
      return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
    });
}

/** Finds the commands that ipvsadm or bash refuses. */
function findRefusedCommands({ notes, accepted }: DeriveContext): readonly FileFinding[] {
  return notes.refusals.flatMap(({ location, program, command, reason }): FileFinding | [] => {
    const subject = `line ${basename(location.file)}:${location.line}`;
    if (accepted.includes(subject)) return [];
    const refusal = program ? `${program} does not run ${command}` : `ipvsadm refuses "${command}"`;
    const actual = `${refusal}: ${reason}`;
    return { id: 'files.match', subject, verdict: 'failed', actual, facts: [toFact('refused-command', command)] };
  });
}

/** Finds the parts of the files that an import has left out of the lab file, or replaced. */
function findOmittedParts({ source, accepted }: DeriveContext): readonly FileFinding[] {
  return listOmissions(source)
    .filter(({ subject }) => !accepted.includes(subject))
    .map(({ subject, text }) => ({ id: 'files.tested', subject, verdict: 'inconclusive', actual: text }));
}

/** With `unconfigured`, only a step can require a response. Without one, the lab would pass whatever its files say. */
function findUnrequestedServices(lab: Lab, { file }: DeriveContext): readonly FileFinding[] {
  const requiresResponse = (step: Step) => step.kind !== 'check' || step.expect.kind === 'responds';
  if (!file.unconfigured || listServices(lab).length === 0 || lab.scenario.some(requiresResponse)) return [];
  const actual = 'the lab is `unconfigured`, and no step requires a response from a service; add a `contract` step';
  return [{ id: 'files.tested', subject: 'scenario', verdict: 'inconclusive', actual }];
}

/** Finds the statements that will harm clients, although no step can show that. */
function findRisks({ cluster, proxies, notes, accepted }: DeriveContext): readonly FileFinding[] {
  const risks = [
    ...cluster.risks,
    ...proxies.flatMap(({ config }) => config.risks ?? []),
    ...cluster.directors.flatMap(({ routing, derived }) => (derived ? [] : (routing?.hints.risks ?? []))),
  ];
  return risks.flatMap(({ location, warning: unmasked }): FileFinding | [] => {
    const subject = formatConfigLocation(location);
    if (accepted.includes(subject)) return [];
    const warning = { ...mapStrings(unmasked, (text) => notes.redact(text)), id: unmasked.id } as Warning;
    return { id: 'files.safe', subject, verdict: 'warning', warning, actual: formatWarning(warning) };
  });
}

function findMismatches({ subject, mismatches = [] }: Definition): FileFinding | [] {
  if (mismatches.length === 0) return [];
  const actual = mismatches.map(({ text }) => text).join('; ');
  return { id: 'files.match', subject, verdict: 'failed', actual, facts: mismatches.map(({ fact }) => fact) };
}

function redactFinding(finding: FileFinding, { notes }: DeriveContext): FileFinding {
  const actual = notes.redact(finding.actual);
  if (finding.verdict !== 'failed') return { ...finding, actual };
  return { ...finding, actual, facts: finding.facts.map((fact) => notes.redact(fact)) };
}

export function completeLab(model: Lab, entries: readonly Definition[], context: DeriveContext): Lab {
  const booted = withServerFallbacks(withBootFiles(model, context), context);
  const resolved = withMasterTables(booted, context);
  const { cluster, notes, accepted, plans } = context;
  const collect = <K extends 'scripts' | 'standIns' | 'dependencies' | 'findings'>(key: K) =>
    [...plans.values()].flatMap((plan): readonly ScriptPlan[K][number][] => plan[key]);
  const local = planLocalServers(context);
  noteUndeclaredAddresses(resolved, context);
  noteLoneExcludedAddresses(context);
  noteServerSettings(resolved, context);
  noteTableManagerControl(resolved, context);
  noteMachineSettings(resolved, context);
  noteUnservedAddresses(resolved, context);
  noteMissingTakeoverScripts(context);
  noteUnreadFiles(context);
  noteMissingIncludes(context);
  noteMissingBackup(cluster.directors, notes);
  noteReloadedRoutes(context);
  noteDaemons(resolved, context);
  noteJobs(context);
  noteUntestedChecks(resolved, context);
  const announcing = withAnnouncedRoutes(resolved, context);
  const routed = extendNodes(announcing, (node) => buildRoutingUnit(announcing, node));
  noteClientRoutes(routed, context);
  const obstacles = reviewHosts(resolved, context);
  const routingFindings = reviewRouting(routed, context);
  const probed = listProbedServices(entries, context);
  const untestable = findUntestable(entries, context).filter(({ subject }) => !probed.includes(subject));
  const differences = [
    ...entries.flatMap(findMismatches),
    ...findRefusedCommands(context),
    ...findInvalidDaemonLines(context),
    ...findSchedulerConflicts(context),
    ...findFailedUnits(context.machines),
    ...findAbsentServers(context),
    ...findDistantServers(context),
    ...findMissingServers(context),
    ...findSeparateSites(context),
    ...findTransportMismatches(context),
    ...findCheckerMismatches(context),
    ...reviewBackends(entries, context),
    ...reviewResponses(context),
    ...findBypassedListeners(context),
  ];
  const findings = [
    ...differences.map((finding) => redactFinding(finding, context)),
    ...findVersionFallbacks(context),
    ...findAdaptedFiles(context),
    ...findReplacedDigests(resolved, context),
    ...findRemovedLimits(entries, context),
    ...findRemovedTargets(entries, context),
    ...collect('findings'),
    ...findLenientStandIns(resolved, [...collect('standIns'), ...context.scriptStandIns], context),
    ...reviewReplacedTrackers(resolved, collect('dependencies'), context),
    ...findLoneInstances(context),
    ...findTwoWayScripts(context),
    ...findUnrequestedServices(resolved, context),
    ...findUnloadableRules(context),
    ...findMissingInterfaces(resolved, context),
    ...routingFindings,
    ...findRisks(context),
    ...findOmittedParts(context),
    ...obstacles,
    ...untestable,
    ...findIdleProxies(resolved, context),
  ];
  const timers = cluster.directors.flatMap(({ proxy }) => proxy?.timers ?? []);
  const getLongestMs = (key: keyof ProxyTimers) => Math.max(...timers.map((t) => t[key] ?? t.removalMs));
  const runsEverywhere = (program: string) =>
    getDirectors(resolved).every((node) => listNodePrograms(resolved, node).includes(program));
  const standIns = collect('standIns').filter((s) => s.kind !== 'process' || !runsEverywhere(s.name));
  for (const standIn of standIns) notes.invent(undefined, toInventedPart(standIn));
  const scripts = collect('scripts');
  const configured = {
    ...context,
    cluster: {
      ...cluster,
      directors: cluster.directors.filter(({ name }) => plans.has(name) || context.file.stand_ins),
    },
  };
  const partial = entries.filter(({ rejection, obstacle }) => rejection && !obstacle);
  for (const { location, subject, rejection } of partial)
    notes.warn(location, `the table, the timers and the packet path of ${subject}: ${rejection}`);
  const configuredLab: Lab = {
    ...withMailServers(
      withBfdPeers(withStandIns(withJobNeeds(withUpstreams(routed, context), context), standIns), configured),
      configured,
    ),
    vrrp: resolved.vrrp
      .map((vrrp) => withUntestedIds(vrrp, resolved, context))
      .map((vrrp) => withAnnouncementPauses(vrrp, context))
      .map((vrrp) =>
        local.delayMs > 0 ? { ...vrrp, ...getLongestDelays([vrrp, { trackerDelayMs: local.delayMs }]) } : vrrp,
      ),
    snat: resolved.snat.map((rule) => {
      const { otherAddresses = [] } = entries.find(({ name }) => name === rule.name) ?? {};
      return otherAddresses.length > 0 ? { ...rule, otherAddresses } : rule;
    }),
    ...(resolved.blackBoxServices && {
      blackBoxServices: resolved.blackBoxServices.map((service) => {
        const entry = entries.find((e) => e.name === service.name);
        const { reachesStandIns, backends, alternateServers, affinity, requestPauseMs, stalledPauseMs } = entry ?? {};
        const passesTlsUnread = entry?.passesTlsUnread && !entry.isDeclared;
        const declaredHost = context.file.services?.[service.name]?.request?.host;
        const isHostDerived = service.app === 'https' && service.request?.host !== declaredHost;
        return {
          ...service,
          ...(isHostDerived && { isHostDerived }),
          ...(reachesStandIns && { reachesStandIns }),
          ...(passesTlsUnread && { passesTlsUnread }),
          ...(backends && { backends }),
          ...(alternateServers && { alternateServers }),
          ...(affinity && { affinity }),
          ...(requestPauseMs && { requestPauseMs }),
          ...(stalledPauseMs && { stalledPauseMs }),
        };
      }),
    }),
    inventedParts: notes.listInventedParts(),
    findings: uniqueBy(findings, ({ id, subject }) => `${id} ${subject}`),
    ...(scripts[0] && { scripts }),
    ...(partial.length > 0 && { outlinedServices: partial.map(({ name }) => name) }),
    ...(timers[0] && {
      proxyTimers: {
        removalMs: getLongestMs('removalMs'),
        timeoutMs: getLongestMs('timeoutMs'),
        recoveryMs: getLongestMs('recoveryMs'),
        firstFailureMs: getLongestMs('firstFailureMs'),
        downIntervalMs: getLongestMs('downIntervalMs'),
        riseMs: getLongestMs('riseMs'),
      },
    }),
  };
  const described = withJobTimers(withOneArmNatFinding(configuredLab, context), context);
  const lab = withMachineFacts(described, context);
  const tested = context.file.scenario
    ? lab
    : withDependencySteps(withStickySteps(withDerivedScenario(lab, context), context), [
        ...collect('dependencies'),
        ...local.dependencies,
        ...listBfdDependencies(lab, context),
      ]);
  const inventedParts = listInventedParts(tested, partial, context);
  const gaps = context.machines.length > 0 && !context.file.scenario ? listMachineGaps(tested, context.machines) : [];
  const hasFiles = namesProgramFiles(context.file) || context.machines.length > 0;
  const sourceMap = hasFiles ? buildSourceMap(tested, context) : undefined;
  const describeGuesses = (kind: 'address' | 'setting') =>
    listGuessedParts(context)
      .filter((part) => part.kind === kind)
      .map(describeInventedPart);
  // Each director's file would repeat what is true of all.
  const warnings = uniqueBy(notes.getWarnings(), ({ text }) => text);
  const listCaveats = (kind: keyof Caveats, first: readonly string[] = []) => {
    const own = warnings.filter((note) => note.kind === kind);
    const texts = [...(tested.caveats?.[kind] ?? []), ...first, ...own.map(formatImportWarning)];
    return texts.length > MAX_CAVEATS
      ? [...texts.slice(0, MAX_CAVEATS), `and ${texts.length - MAX_CAVEATS} more`]
      : texts;
  };
  const acceptedTexts = accepted
    .filter((subject) => UNLISTED_SUBJECT.test(subject))
    .map((subject) => `${subject}: the lab file lists it as untested`);
  const differing = listCaveats('differences');
  const rateLimitStatus = context.proxies[0]?.config.rateLimitStatus;
  return {
    ...withIdleTimeouts(withStrandedAddresses(withInventedParts(tested, inventedParts), context), context),
    ...(sourceMap && { sourceMap }),
    ...(rateLimitStatus && { rateLimitStatus }),
    caveats: {
      assumed: listCaveats('assumed', describeGuesses('setting')),
      addresses: listCaveats('addresses', describeGuesses('address')),
      replaced: listCaveats('replaced'),
      ...(differing.length > 0 && { differences: differing }),
      untested: listCaveats('untested', [...acceptedTexts, ...gaps]),
    },
  };
}

/** Returns the subjects of the services that each director forwards only to itself, if a probe has their VIP and port. */
function listProbedServices(entries: readonly Definition[], { cluster }: DeriveContext): readonly string[] {
  const endpoints = entries.filter(({ probePort }) => probePort).map(({ subject }) => subject);
  return cluster.ownServers
    .filter(({ service }) => endpoints.includes(getServiceSubject({ ...service, mark: undefined })))
    .map(({ service }) => getServiceSubject(service));
}

/** Reports a director's own server that has no `notify_down` script. A tracker of its instance may serve the same purpose. */
function noteUntrackedServer({ server, instance }: Cluster['ownServers'][number], notes: ImportNotes): void {
  const { location } = server.statement;
  const subject = `server port ${server.port}`;
  const tracker = instance.tracked.find(({ kind }) => ['script', 'process', 'file'].includes(kind));
  const problem = 'each director forwards only to itself, and its health check cannot move the VIP';
  if (tracker) {
    const doubt = `the lab cannot tell whether the tracker ${tracker.name} watches the program on that port`;
    notes.omit(location, `${problem}; ${doubt}`, subject);
  } else notes.omit(location, problem, subject, 'add a notify_down script that stops keepalived');
}

/** A director that is its own real server tracks that server with its health check, and its `notify_down` script moves the VIP. */
function planLocalServers({ cluster, notes, plans }: DeriveContext) {
  const servers = cluster.ownServers.map((local) => ({
    ...local,
    isMissing: local.program === undefined || hasStandIn(plans.get(local.director), local.program),
  }));
  for (const local of servers) {
    const { server, isMissing, program } = local;
    notes.invent(server.statement.location, {
      kind: 'program',
      name: 'nginx',
      description: `the program on port ${server.port}, by nginx; this real server is assumed to be the director itself`,
    });
    const failure = `the failure of the program on port ${server.port}`;
    if (program === undefined) noteUntrackedServer(local, notes);
    else if (isMissing) notes.warn(server.statement.location, `${failure}: ${program} is missing`);
  }
  const tracked = servers.filter(({ isMissing }) => !isMissing);
  const checkers = tracked.flatMap(({ server }) => server.checkers);
  return {
    delayMs: Math.max(0, ...checkers.map((c) => c.intervalMs + c.retry * c.retryDelayMs + c.timeoutMs)),
    dependencies: tracked.map(({ service }) => ({
      fault: 'disable:NODE/nginx',
      instances: listVipInstances(service.vip, cluster),
    })),
  };
}
