import type { Budget, CheckExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getServiceVrrpInstances, getVrrpMember } from '../../core/model/lookup.ts';
import type { FaultStep } from '../../core/model/step.ts';
import { VRRP_OWNER_PRIORITY, type VrrpInstance } from '../../core/model/vrrp.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { Packet } from '../../core/net/packet.ts';
import { healFault, injectFault, listActiveFaults, measureChangeWindow } from '../../deploy/faults/active.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import {
  findSplitBrainInstances,
  getPossibleSuccessors,
  predictFailovers,
  predictWithdrawals,
  type VrrpFailover,
  type Withdrawal,
} from '../../nodes/faults/failovers.ts';
import type { ChangeWindow } from '../../nodes/faults/fault.ts';
import { faultDefinitions } from '../../nodes/faults/index.ts';
import { SCHEDULING_MARGIN_MS, waitForSoleMaster } from '../checks/adverts.ts';
import { type CheckSpec, toCheckExpectation } from '../checks/check.ts';
import { countAvailableClients, describeEachClient, sendFromClients } from '../checks/client-addresses.ts';
import { describeResponses } from '../checks/clients.ts';
import { waitForKeepalivedStartup } from '../checks/keepalived-startup.ts';
import { clientsToReachAllServers, schedulesBySource } from '../checks/reachability.ts';
import { buildNextHopsCheck } from '../checks/routes.ts';
import { buildTableChecks } from '../checks/table.ts';
import {
  type AnnouncementWindow,
  buildAnnouncementCheck,
  buildNoPreemptionCheck,
  buildTakeoverCheck,
  hasAnnouncementRace,
} from '../checks/takeover.ts';
import type { Testbed } from '../checks/testbed.ts';
import { getRespondingServers } from '../checks/traffic.ts';
import { isAdvertForInstance, isAdvertSentBy } from '../checks/vrrp-sender.ts';
import {
  addBudgets,
  extendForAnnouncementRace,
  getFirstHealthCheckBudget,
  getHandoverBudget,
  getLosslessBudget,
  getPreemptionBudget,
  getRouteRecoveryBudget,
  getServerRemovalBudget,
  getServiceRecoveryBudget,
  getSplitBrainBudget,
  getTakeoverBudget,
  getWithdrawalBudget,
} from './budget.ts';
import { declareAffinityCheck, evaluateAffinity, recordClientAssignments } from './client-affinity.ts';
import { waitForConnectionSync } from './connection-sync.ts';
import { buildExpectationCheck } from './expectations.ts';
import { buildFailoverReplyChecks } from './failover-replies.ts';
import {
  createFaultCase,
  type FaultCase,
  type FaultRun,
  getFaultBudget,
  hasOutageLimit,
  tableRecoveryTimeoutMs,
} from './fault-run.ts';
import { observeOutage } from './observe-outage.ts';
import {
  declareFaultImpactCheck,
  declareOutageCheck,
  evaluateOutage,
  reportFaultImpact,
  verifyServiceDown,
} from './outage-verdict.ts';
import { prepareForFault } from './prepare-fault.ts';
import { type Probe, ProbeGroup } from './probe.ts';
import { waitForServerRemoval } from './readiness.ts';
import type { StepContext } from './step-context.ts';
import type { StepHandler, StepOf } from './step-handler.ts';
import { declareTableStabilityCheck, evaluateTableStability, shouldWatchTable, TableWatch } from './table-watch.ts';

/** Time allowed for a new lab to respond steadily. Covers elections, program startup and the first health checks. */
const INITIAL_STEADY_TIMEOUT_MS = 30_000;

/** Time allowed for a recovered service to respond steadily. */
const RECOVERED_STEADY_TIMEOUT_MS = 5000;

/** How long to observe a service during a fault that should not affect clients. */
const WATCH_MS = 3000;

/** Used to build checks that are only listed, never run. */
const PLACEHOLDER_SPAN: ChangeWindow = { startUs: 0, endUs: 0 };

/** Lists the checks that a step reports, once per repetition. */
function declareFaultChecks(lab: Lab, step: FaultStep): readonly CheckExpectation[] {
  const faultCase = createFaultCase(lab, step);
  return Array.from({ length: step.repeat }, () => [
    ...declareInjectionChecks(faultCase),
    ...declareRecoveryChecks(faultCase),
  ]).flat();
}

function declareInjectionChecks(faultCase: FaultCase): readonly CheckExpectation[] {
  return [
    ...buildInjectionChecks(faultCase, '', PLACEHOLDER_SPAN).flat().map(toCheckExpectation),
    ...faultCase.step.clients.map((client) => declareFaultImpactCheck(faultCase, client)),
    ...[...buildFailoverReplyChecks(faultCase), ...buildFailoverClientsChecks(faultCase)].map(toCheckExpectation),
    ...(shouldWatchTable(faultCase) ? [declareTableStabilityCheck(faultCase, 'fault')] : []),
    ...(faultCase.step.expectsSameServer ? [declareAffinityCheck(faultCase)] : []),
  ];
}

function declareRecoveryChecks(faultCase: FaultCase): readonly CheckExpectation[] {
  return [
    ...buildRecoveryChecks(faultCase, '', PLACEHOLDER_SPAN).flat().map(toCheckExpectation),
    ...faultCase.step.clients.map((client) =>
      declareOutageCheck(faultCase, 'heal', getRecoveryBudget(faultCase), client),
    ),
    ...(shouldWatchTable(faultCase) ? [declareTableStabilityCheck(faultCase, 'heal')] : []),
  ];
}

/**
 * Checks that the new master reaches every real server when clients are pinned to one, since the probing client would
 * only test its own. Skipped if the faulty node is also a real server.
 */
function buildFailoverClientsChecks({ lab, service, step, moves }: FaultCase): readonly CheckSpec[] {
  const { node } = step.fault;
  if (
    step.outage === 'until-healed' ||
    moves.length === 0 ||
    !schedulesBySource(service) ||
    getServiceApp(service).oneWay
  )
    return [];
  if (service.realServers.some((r) => r.node === node)) return [];
  // With a persistence mask, all client addresses count as one client.
  if (service.persistence && service.persistence.mask < (getAddressFamily(service.vip) === 4 ? 32 : 128)) return [];
  const count = countAvailableClients(lab, service, clientsToReachAllServers(service));
  return [
    {
      id: 'failover.clients',
      subject: service.name,
      expected: `${describeEachClient(count)} gets a response through ${describeSuccessors(moves)}`,
      timeoutMs: 0,
      intervalMs: 0,
      observe: async (testbed) => {
        const requests = await sendFromClients(testbed, service, count, 1);
        return { ok: getRespondingServers(requests).length === count, actual: describeResponses(requests, 'requests') };
      },
    },
  ];
}

/** Injects a fault, observes its effect on the service, heals it, and observes the recovery. */
async function runFaultStep(context: StepContext, step: FaultStep): Promise<void> {
  const faultCase = createFaultCase(context.testbed.lab, step);
  for (let n = 1; n <= step.repeat; n++) {
    const slug = step.repeat > 1 ? `${context.slug}-${n}` : context.slug;
    await context.runDeclared([...declareInjectionChecks(faultCase), ...declareRecoveryChecks(faultCase)], () =>
      runOnce({ ...faultCase, context, slug }),
    );
  }
}

async function runOnce(run: FaultRun): Promise<void> {
  const { context, step } = run;
  context.beginRepetition();
  await prepareForFault(run);
  // Each phase gets new probes, because connections held through the recovery must be opened before it.
  const observationError = await context.runDeclared(declareInjectionChecks(run), async () => {
    const assignments = step.expectsSameServer ? await recordClientAssignments(run) : undefined;
    await withTableWatch(run, 'fault', () =>
      withProbes(run, 'loss', INITIAL_STEADY_TIMEOUT_MS, (probes) => injectAndVerify(run, probes)),
    );
    if (assignments) await evaluateAffinity(run, assignments);
  });
  const isActive =
    observationError === undefined || (await listActiveFaults(context.testbed)).some((f) => f.text === step.fault.text);
  await context.runDeclared(declareRecoveryChecks(run), () => {
    // There is nothing to heal.
    if (observationError && !isActive) throw observationError;
    // Without an outage limit the service may still be down, so do not wait for it.
    return withTableWatch(run, 'heal', () =>
      withProbes(run, 'return', hasOutageLimit(run) ? RECOVERED_STEADY_TIMEOUT_MS : 0, (probes) =>
        healAndVerify(run, probes),
      ),
    );
  });
  // Restore the lab for the next repetition, even after an observation error.
  await context.testbed.changes.undoAll();
}

/** Runs `work` while watching the affected director's table, if the fault must not disturb it. */
async function withTableWatch(run: FaultRun, phase: 'fault' | 'heal', work: () => Promise<void>): Promise<void> {
  if (!shouldWatchTable(run)) return work();
  const watch = await TableWatch.start(run.context.testbed, run.step.fault.node);
  try {
    await work();
    await evaluateTableStability(run, phase, watch);
  } finally {
    watch.stop();
  }
}

async function withProbes(
  { context, step, service, slug }: FaultRun,
  phase: string,
  steadyTimeoutMs: number,
  work: (probes: readonly Probe[]) => Promise<void>,
): Promise<void> {
  const probes = await ProbeGroup.start(context.testbed, service, step, `${slug}-${phase}`, steadyTimeoutMs);
  try {
    await work(probes.probes);
  } finally {
    probes.stop();
  }
}

/**
 * Builds the checks to run while the fault is active. Groups run in sequence; checks within a group run concurrently.
 */
function buildInjectionChecks(
  { lab, step, moves }: FaultCase,
  slug: string,
  injection: ChangeWindow,
): readonly (readonly CheckSpec[])[] {
  const { fault } = step;
  return [
    moves.flatMap((move) => [
      buildTakeoverCheck('failover.master', move, injection, getTakeoverBudget(move), { silencesOldMaster: true }),
      buildAnnouncementCheck(
        'failover.garp',
        move.vrrp,
        getPossibleSuccessors(move),
        { sinceUs: injection.startUs },
        getTakeoverBudget(move),
      ),
    ]),
    predictWithdrawals(lab, fault).map((w) =>
      buildNextHopsCheck('failover.nexthops', lab, w.domain, getRemainingDirectors(w), getWithdrawalBudget(w)),
    ),
    ...findSplitBrainInstances(lab, fault).map((vrrp) => [
      buildMastersCheck(lab, vrrp, [fault.node, fault.other ?? ''], slug),
    ]),
    ...step.during.map((e, i) => [buildExpectationCheck(lab, e, `${slug}-during-${i + 1}`)]),
  ];
}

async function injectAndVerify(run: FaultRun, probes: readonly Probe[]): Promise<void> {
  const { context, step, moves, slug } = run;
  const { testbed } = context;
  const { fault } = step;
  if (step.flow === 'survives') await waitForConnectionSync(run);
  // A stall since the preparation may have changed the master, which would make the fault harmless.
  await Promise.all(moves.map(({ vrrp, from }) => waitForSoleMaster(testbed, vrrp, from.name)));
  if (faultDefinitions[fault.kind].nodeEffect(fault) !== 'running') testbed.stalls.unwatch(fault.node);
  const injection = await measureChangeWindow(testbed, injectFault(testbed, fault));
  const { startUs } = injection;
  context.reportFault(faultDefinitions[fault.kind].describe(fault)[0], startUs);
  const budget = getFaultBudget(run);
  if (moves[0])
    context.reportWaiting(
      `${describeSuccessors([moves[0]])} to take over (up to ${formatMs(getTakeoverBudget(moves[0]).ms)})`,
    );
  for (const checks of buildInjectionChecks(run, slug, injection)) await context.runChecks(checks);
  if (step.outage === 'until-healed') {
    await Promise.all(probes.map((probe) => verifyServiceDown(run, probe, startUs)));
    return;
  }
  const removal = getServerRemovalBudget(run.lab, run.service, fault);
  if (removal) await waitForServerRemoval(testbed, run.service, fault.node, removal.ms + SCHEDULING_MARGIN_MS);
  // Requests sent before the change is complete prove nothing.
  const settledUs = Math.max(startUs, testbed.capture.latestTimeUs);
  const observeProbe = async (probe: Probe) => {
    // If there may be no outage to wait for, observe for a fixed time.
    if (budget === undefined || budget.ms === 0)
      await probe.waitForSampleAfter(startUs + WATCH_MS * 1000, testbed.signal);
    const waitForHeld = step.flow !== undefined || step.flows > 1;
    return { probe, outage: await observeOutage(context, probe, { sinceUs: startUs, settledUs, budget, waitForHeld }) };
  };
  if (budget && budget.ms > 0) context.reportWaiting(`the service to recover (up to ${formatMs(budget.ms)})`);
  for (const { probe, outage } of await Promise.all(probes.map(observeProbe))) {
    if (budget) await evaluateOutage(run, { phase: 'fault', outage, budget, probe, sinceUs: startUs });
    else await reportFaultImpact(run, outage, probe);
  }
  await context.runChecks(buildFailoverReplyChecks(run, startUs));
  await context.runChecks(buildFailoverClientsChecks(run));
}

/** Reverses a failover: the original master takes over from its successor. */
function toFailback({ vrrp, from, to, alternatives }: VrrpFailover): Parameters<typeof buildTakeoverCheck>[1] {
  return { vrrp, to: from, from: to, otherRivals: alternatives };
}

/** Describes which director takes over. */
function describeSuccessors(moves: readonly VrrpFailover[]): string {
  return [
    ...new Set(
      moves.map((m) =>
        getPossibleSuccessors(m)
          .map((n) => n.name)
          .join(' or '),
      ),
    ),
  ].join(' and ');
}

/**
 * Returns the minimum time a recovered director must wait before preempting, less a margin because its recovery may be
 * detected late. There is no minimum if keepalived kept running (its delay may have started earlier), for the address
 * owner, or in a sync group.
 */
function minPreemptDelayMs({ vrrp, from, restarts }: VrrpFailover): number {
  const waits = restarts && vrrp.sync === undefined && getVrrpMember(vrrp, from.name).priority !== VRRP_OWNER_PRIORITY;
  return waits ? Math.max(vrrp.preemptDelayMs - SCHEDULING_MARGIN_MS, 0) : 0;
}

/** Returns the failovers that are reversed when the fault is healed. */
function getFailbacks({ moves }: FaultCase): readonly VrrpFailover[] {
  return moves.filter((m) => m.failsBack);
}

/**
 * Builds the checks to run after the fault is healed. Groups run in sequence; checks within a group run concurrently.
 */
export function buildRecoveryChecks(
  faultCase: FaultCase,
  slug: string,
  recovery: ChangeWindow,
  announcedSinceUs = recovery.startUs,
): readonly (readonly CheckSpec[])[] {
  const { lab, step, service, moves } = faultCase;
  const tables = moves.length > 0 ? buildTableChecks(lab, service, tableRecoveryTimeoutMs(service)) : [];
  return [
    [
      ...getFailbacks(faultCase).flatMap((move) => [
        buildTakeoverCheck('return.master', toFailback(move), recovery, getPreemptionBudget(move), {
          minDelayMs: minPreemptDelayMs(move),
        }),
        ...buildFailbackAnnouncementChecks(lab, step, move, { sinceUs: announcedSinceUs, originUs: recovery.startUs }),
      ]),
      ...moves.filter((m) => !m.failsBack).map((move) => buildNoPreemptionCheck('return.nopreempt', move, recovery)),
      // Once a partition heals, only the higher-priority director remains master.
      ...findSplitBrainInstances(lab, step.fault).map((vrrp) =>
        buildMastersCheck(lab, vrrp, [vrrp.members[0]?.node ?? ''], slug),
      ),
      ...predictWithdrawals(lab, step.fault).map((w) =>
        buildNextHopsCheck('return.nexthops', lab, w.domain, w.domain.members, getRouteRecoveryBudget(w)),
      ),
      ...(service.suspends ? [] : tables),
    ],
    // Only the master's table is checked here, so this must run after the failback.
    ...(service.suspends && tables.length > 0 ? [tables] : []),
    ...step.healed.map((e, i) => [buildExpectationCheck(lab, e, `${slug}-healed-${i + 1}`)]),
  ];
}

/** Returns the allowed outage after the fault is healed. */
function getRecoveryBudget(faultCase: FaultCase): Budget {
  const lossless = getLosslessBudget(faultCase.step.fault);
  if (lossless && faultCase.step.outage === 'budget') return lossless;
  const serviceInstances = getServiceVrrpInstances(faultCase.lab, faultCase.service);
  const { node, kind } = faultCase.step.fault;
  // A director that received no adverts may have become a second master, and now yields.
  const possiblySplit =
    hasOutageLimit(faultCase) || !faultDefinitions[kind].maySkipGarpOnRecovery(faultCase.step.fault, faultCase.lab)
      ? []
      : serviceInstances;
  const changingInstances = [
    ...getFailbacks(faultCase).map((m) => m.vrrp),
    ...findSplitBrainInstances(faultCase.lab, faultCase.step.fault),
    ...possiblySplit.filter((v) => v.members.some((m) => m.node === node)),
  ].filter((v) => serviceInstances.includes(v));
  const handoverBudget = getHandoverBudget(faultCase.lab, faultCase.step.fault, changingInstances);
  const serviceRecovery = hasOutageLimit(faultCase)
    ? undefined
    : getServiceRecoveryBudget(faultCase.lab, faultCase.service, faultCase.step.fault);
  const combined =
    serviceRecovery && handoverBudget.ms === 0 ? serviceRecovery : addBudgets(serviceRecovery, handoverBudget);
  const initialCheck = changingInstances.length > 0 ? getFirstHealthCheckBudget(faultCase.service) : undefined;
  return initialCheck ? addBudgets(combined, initialCheck) : combined;
}

async function healAndVerify(run: FaultRun, probes: readonly Probe[]): Promise<void> {
  const { context, step, slug } = run;
  const { testbed } = context;
  const healStartUs = testbed.capture.latestTimeUs;
  context.reportWaiting(`recovery: ${faultDefinitions[step.fault.kind].describe(step.fault)[1]}`);
  const failbacks = getFailbacks(run);
  const healSpan = await measureChangeWindow(testbed, healFault(testbed, step.fault, context.bootTimeoutMs));
  const vrrpReadyUs =
    (await waitForKeepalivedStartup(testbed, [...new Set(failbacks.map((move) => move.from.name))])) ?? 0;
  const healed = { startUs: Math.max(healSpan.startUs, vrrpReadyUs), endUs: Math.max(healSpan.endUs, vrrpReadyUs) };
  const readyUs = healed.startUs;
  await testbed.stalls.watch();
  context.reportRecovery(faultDefinitions[step.fault.kind].describe(step.fault)[1], readyUs);
  if (failbacks.length > 0) context.reportWaiting(`${failbacks[0]?.from.name} to preempt`);
  // A restarted node may become master and announce its addresses before it is reported ready.
  const announcedSinceUs =
    faultDefinitions[step.fault.kind].nodeEffect(step.fault) === 'exited' ? healStartUs : readyUs;
  for (const checks of buildRecoveryChecks(run, slug, healed, announcedSinceUs)) await context.runChecks(checks);
  const takeoverUs = Math.max(readyUs, ...failbacks.map((move) => firstAdvertTimeUs(testbed, move, readyUs)));
  // If the outage has no limit, losses up to the end of healing are attributed to the fault.
  const sinceUs = hasOutageLimit(run) ? healStartUs : Math.max(takeoverUs, healed.endUs);
  const settledUs = Math.max(takeoverUs, testbed.capture.latestTimeUs);
  const baseBudget = getRecoveryBudget(run);
  const observeProbe = async (probe: Probe) => ({
    probe,
    outage: await observeOutage(context, probe, {
      sinceUs,
      settledUs,
      budget: baseBudget,
      waitForHeld: step.flows > 1,
    }),
  });
  const outages = await Promise.all(probes.map(observeProbe));
  const budget = adjustRecoveryBudget(run, baseBudget, await testbed.packetsSince(announcedSinceUs));
  for (const { probe, outage } of outages) await evaluateOutage(run, { phase: 'heal', outage, budget, probe, sinceUs });
}

/** Extends the recovery budget if the capture shows an announcement race, which is only known afterwards. */
function adjustRecoveryBudget(run: FaultRun, baseBudget: Budget, packets: readonly Packet[]): Budget {
  const serviceInstances = getServiceVrrpInstances(run.lab, run.service);
  const racingMove = getFailbacks(run).find(
    ({ vrrp, from, to }) => serviceInstances.includes(vrrp) && hasAnnouncementRace(vrrp, to, from, packets),
  );
  return racingMove ? extendForAnnouncementRace(baseBudget, racingMove.to.name) : baseBudget;
}

/** Checks that the recovered master announces its addresses, if it is expected to. */
function buildFailbackAnnouncementChecks(
  lab: Lab,
  step: FaultStep,
  move: VrrpFailover,
  timeWindow: AnnouncementWindow,
): readonly CheckSpec[] {
  const { ms, description } = getPreemptionBudget(move);
  const { garpRefreshMs } = move.vrrp;
  if (!faultDefinitions[step.fault.kind].maySkipGarpOnRecovery(step.fault, lab))
    return [buildAnnouncementCheck('return.garp', move.vrrp, [move.from], timeWindow, { ms, description })];
  return garpRefreshMs > 0
    ? [
        buildAnnouncementCheck('return.garp', move.vrrp, [move.from], timeWindow, {
          ms: ms + garpRefreshMs,
          description: `${description} + refresh`,
        }),
      ]
    : [];
}

/** Returns the directors that continue to announce. */
function getRemainingDirectors({ domain, from }: Withdrawal): readonly string[] {
  return domain.members.filter((m) => m !== from);
}

function firstAdvertTimeUs(testbed: Testbed, { vrrp, from }: VrrpFailover, sinceUs: number): number {
  const advert = testbed.capture
    .packetsSince(sinceUs)
    .find((p) => isAdvertForInstance(vrrp, p) && isAdvertSentBy(vrrp, from, p));
  return advert?.timeUs ?? sinceUs;
}

/** Checks which directors are masters after a partition begins or ends. */
function buildMastersCheck(lab: Lab, vrrp: VrrpInstance, nodes: readonly string[], slug: string): CheckSpec {
  const timeoutMs = getSplitBrainBudget(vrrp).ms + SCHEDULING_MARGIN_MS;
  return buildExpectationCheck(
    lab,
    { kind: 'master', nodes, instance: vrrp.name, timeoutMs, intervalMs: 20, durationMs: 0 },
    slug,
  );
}

function describeFaultStep(step: FaultStep, moves: readonly VrrpFailover[]): string {
  const [faultDescription] = faultDefinitions[step.fault.kind].describe(step.fault);
  const repeatSuffix = step.repeat > 1 ? ` (${step.repeat} runs)` : '';
  if (step.outage === 'until-healed')
    return `${step.service} goes down when ${faultDescription}, then recovers${repeatSuffix}`;
  return moves.length > 0
    ? `${step.service} stays available when ${faultDescription}: ${describeSuccessors(moves)} takes over${repeatSuffix}`
    : `${step.service} stays available when ${faultDescription}${repeatSuffix}`;
}

/** Injects a fault and checks its impact on clients. */
export const faultStepHandler: StepHandler<StepOf<'fault'>> = {
  timed: true,
  title: (lab, step) => describeFaultStep(step, predictFailovers(lab, step.fault)),
  declareChecks: (lab, step) => declareFaultChecks(lab, step),
  run: (context, step) => runFaultStep(context, step),
};
