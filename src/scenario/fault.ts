import { appOf } from '../apps/index.ts';
import { masterSettles, SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import type { Testbed } from '../checks/bed.ts';
import { type CheckSpec, promisedBy } from '../checks/check.ts';
import { answeredWords } from '../checks/clients.ts';
import { askFrom, clientsOf, eachOf } from '../checks/many.ts';
import { clientDecides, clients } from '../checks/reach.ts';
import { nextHopsCheck } from '../checks/routes.ts';
import { isAdvertOf, sends } from '../checks/sender.ts';
import { keepalivedStarts } from '../checks/starting.ts';
import { tableChecks } from '../checks/table.ts';
import { type AnnouncementWindow, announceCheck, crossed, keepsCheck, takeoverCheck } from '../checks/takeover.ts';
import { servers } from '../checks/traffic.ts';
import type { ChangeWindow } from '../faults/fault.ts';
import { faults } from '../faults/index.ts';
import { movesOf, splitBy, successorsOf, type VrrpFailover, type Withdrawal, withdrawalsOf } from '../faults/moves.ts';
import { heal, inject, spanOf, standing } from '../faults/standing.ts';
import type { Budget, CheckExpectation } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import { familyOf, instancesUnder, memberOf } from '../model/lookup.ts';
import type { FaultStep } from '../model/step.ts';
import { OWNER, type VrrpInstance } from '../model/vrrp.ts';
import { formatMs } from '../net/duration.ts';
import type { Packet } from '../net/packet.ts';
import {
  after,
  crossing,
  firstCheck,
  handover,
  preemption,
  regaining,
  rejoining,
  removing,
  sparing,
  splitting,
  takeover,
  withdrawal,
} from './budget.ts';
import type { StepContext } from './context.ts';
import { expectationCheck } from './expect.ts';
import { budgetOf, caseOf, type FaultCase, type FaultRun, isBounded, reunionWithin } from './fault-run.ts';
import { judgeKept, keptPromise, TableWatch, watchesTable } from './flapping.ts';
import { noticed } from './noticed.ts';
import { repliesPass } from './passing.ts';
import { prepare } from './prepare.ts';
import { type Probe, ProbeGroup } from './probe.ts';
import { serverIsOut } from './ready.ts';
import type { StepHandler, StepOf } from './step.ts';
import { clientsKnown, judgeSticking, sticksPromise } from './sticking.ts';
import { connectionsSynced } from './synced.ts';
import { judgeOutage, lost, outagePromise, standingPromise, tell } from './verdict.ts';

/** Time allowed for a new lab to respond steadily. Covers elections, program startup and the first health checks. */
const STEADY_AT_FIRST_MS = 30_000;

/** Time allowed for a recovered service to respond steadily. */
const STEADY_AGAIN_MS = 5000;

/** How long to observe a service during a fault that should not affect clients. */
const WATCH_MS = 3000;

/** Used to build checks that are only listed, never run. */
const NEVER: ChangeWindow = { at: 0, done: 0 };

/** Lists the checks that a step reports, once per repetition. */
function faultPromises(lab: Lab, step: FaultStep): readonly CheckExpectation[] {
  const of = caseOf(lab, step);
  return Array.from({ length: step.repeat }, () => [...strikePromises(of), ...regainPromises(of)]).flat();
}

function strikePromises(of: FaultCase): readonly CheckExpectation[] {
  return [
    ...strikeChecks(of, '', NEVER).flat().map(promisedBy),
    ...of.step.clients.map((client) => standingPromise(of, client)),
    ...[...repliesPass(of), ...successorReaches(of)].map(promisedBy),
    ...(watchesTable(of) ? [keptPromise(of, 'fault')] : []),
    ...(of.step.sticks ? [sticksPromise(of)] : []),
  ];
}

function regainPromises(of: FaultCase): readonly CheckExpectation[] {
  return [
    ...regainChecks(of, '', NEVER).flat().map(promisedBy),
    ...of.step.clients.map((client) => outagePromise(of, 'heal', returnBudget(of), client)),
    ...(watchesTable(of) ? [keptPromise(of, 'heal')] : []),
  ];
}

/**
 * Checks that the new master reaches every real server when clients are pinned to one, since the probing client would
 * only test its own. Skipped if the faulty node is also a real server.
 */
function successorReaches({ lab, service, step, moves }: FaultCase): readonly CheckSpec[] {
  const { node } = step.fault;
  if (step.outage === 'lasts' || moves.length === 0 || !clientDecides(service) || appOf(service).oneWay) return [];
  if (service.reals.some((r) => r.node === node)) return [];
  // With a persistence mask, all client addresses count as one client.
  if (service.persistence && service.persistence.mask < (familyOf(service.vip) === 4 ? 32 : 128)) return [];
  const count = clientsOf(lab, service, clients(service));
  return [
    {
      id: 'failover.clients',
      subject: service.name,
      promise: `${eachOf(count)} gets a response through ${successorWords(moves)}`,
      within: 0,
      every: 0,
      look: async (bed) => {
        const asked = await askFrom(bed, service, count, 1);
        return { ok: servers(asked).length === count, seen: answeredWords(asked, 'requests') };
      },
    },
  ];
}

/** Injects a fault, observes its effect on the service, heals it, and observes the recovery. */
async function faultStep(context: StepContext, step: FaultStep): Promise<void> {
  const of = caseOf(context.bed.lab, step);
  for (let n = 1; n <= step.repeat; n++) {
    const slug = step.repeat > 1 ? `${context.slug}-${n}` : context.slug;
    await context.part([...strikePromises(of), ...regainPromises(of)], () => once({ ...of, context, slug }));
  }
}

async function once(run: FaultRun): Promise<void> {
  const { context, step } = run;
  context.again();
  await prepare(run);
  // Each phase gets new probes, because connections held through the recovery must be opened before it.
  const trouble = await context.part(strikePromises(run), async () => {
    const known = step.sticks ? await clientsKnown(run) : undefined;
    await watched(run, 'fault', () => probed(run, 'loss', STEADY_AT_FIRST_MS, (probes) => strike(run, probes)));
    if (known) await judgeSticking(run, known);
  });
  const isActive = trouble === undefined || (await standing(context.bed)).some((f) => f.text === step.fault.text);
  await context.part(regainPromises(run), () => {
    // There is nothing to heal.
    if (trouble && !isActive) throw trouble;
    // Without an outage limit the service may still be down, so do not wait for it.
    return watched(run, 'heal', () =>
      probed(run, 'return', isBounded(run) ? STEADY_AGAIN_MS : 0, (probes) => regain(run, probes)),
    );
  });
  // Restore the lab for the next repetition, even after an observation error.
  await context.bed.changes.undoAll();
}

/** Runs `work` while watching the affected director's table, if the fault must not disturb it. */
async function watched(run: FaultRun, half: 'fault' | 'heal', work: () => Promise<void>): Promise<void> {
  if (!watchesTable(run)) return work();
  const watch = await TableWatch.start(run.context.bed, run.step.fault.node);
  try {
    await work();
    await judgeKept(run, half, watch);
  } finally {
    watch.stop();
  }
}

async function probed(
  { context, step, service, slug }: FaultRun,
  half: string,
  steadyWithin: number,
  work: (probes: readonly Probe[]) => Promise<void>,
): Promise<void> {
  const probes = await ProbeGroup.start(context.bed, service, step, `${slug}-${half}`, steadyWithin);
  try {
    await work(probes.each);
  } finally {
    probes.stop();
  }
}

/**
 * Builds the checks to run while the fault is active. Groups run in sequence; checks within a group run concurrently.
 */
function strikeChecks(
  { lab, step, moves }: FaultCase,
  slug: string,
  struck: ChangeWindow,
): readonly (readonly CheckSpec[])[] {
  const { fault } = step;
  return [
    moves.flatMap((move) => [
      takeoverCheck('failover.master', move, struck, takeover(move), { silences: true }),
      announceCheck('failover.garp', move.vrrp, successorsOf(move), { since: struck.at }, takeover(move)),
    ]),
    withdrawalsOf(lab, fault).map((w) => nextHopsCheck('failover.nexthops', lab, w.domain, rest(w), withdrawal(w))),
    ...splitBy(lab, fault).map((vrrp) => [mastersExpected(lab, vrrp, [fault.node, fault.other ?? ''], slug)]),
    ...step.during.map((e, i) => [expectationCheck(lab, e, `${slug}-during-${i + 1}`)]),
  ];
}

async function strike(run: FaultRun, probes: readonly Probe[]): Promise<void> {
  const { context, step, moves, slug } = run;
  const { bed } = context;
  const { fault } = step;
  if (step.flow === 'survives') await connectionsSynced(run);
  // A stall since the preparation may have changed the master, which would make the fault harmless.
  await Promise.all(moves.map(({ vrrp, from }) => masterSettles(bed, vrrp, from.name)));
  if (faults[fault.kind].node(fault) !== 'runs') bed.stalls.leave(fault.node);
  const struck = await spanOf(bed, inject(bed, fault));
  const { at } = struck;
  context.fault(faults[fault.kind].words(fault)[0], at);
  const budget = budgetOf(run);
  if (moves[0]) context.wait(`${successorWords([moves[0]])} to take over (up to ${formatMs(takeover(moves[0]).ms)})`);
  for (const checks of strikeChecks(run, slug, struck)) await context.check(checks);
  if (step.outage === 'lasts') {
    await Promise.all(probes.map((probe) => lost(run, probe, at)));
    return;
  }
  const removal = removing(run.lab, run.service, fault);
  if (removal) await serverIsOut(bed, run.service, fault.node, removal.ms + SCHEDULING_MARGIN_MS);
  // Requests sent before the change is complete prove nothing.
  const settled = Math.max(at, bed.wire.newest);
  const watch = async (probe: Probe) => {
    // If there may be no outage to wait for, observe for a fixed time.
    if (budget === undefined || budget.ms === 0) await probe.watched(at + WATCH_MS * 1000, bed.signal);
    const held = step.flow !== undefined || step.flows > 1;
    return { probe, outage: await noticed(context, probe, { since: at, settled, budget, held }) };
  };
  if (budget && budget.ms > 0) context.wait(`the service to recover (up to ${formatMs(budget.ms)})`);
  for (const { probe, outage } of await Promise.all(probes.map(watch))) {
    if (budget) await judgeOutage(run, { half: 'fault', outage, budget, probe, since: at });
    else await tell(run, outage, probe);
  }
  await context.check(repliesPass(run, at));
  await context.check(successorReaches(run));
}

/** Reverses a failover: the original master takes over from its successor. */
function reversed({ vrrp, from, to, or }: VrrpFailover): Parameters<typeof takeoverCheck>[1] {
  return { vrrp, to: from, from: to, also: or };
}

/** Describes which director takes over. */
function successorWords(moves: readonly VrrpFailover[]): string {
  return [
    ...new Set(
      moves.map((m) =>
        successorsOf(m)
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
function heldBack({ vrrp, from, starts }: VrrpFailover): number {
  const waits = starts && vrrp.sync === undefined && memberOf(vrrp, from.name).priority !== OWNER;
  return waits ? Math.max(vrrp.preemptDelay - SCHEDULING_MARGIN_MS, 0) : 0;
}

/** Returns the failovers that are reversed when the fault is healed. */
function returning({ moves }: FaultCase): readonly VrrpFailover[] {
  return moves.filter((m) => m.returns);
}

/**
 * Builds the checks to run after the fault is healed. Groups run in sequence; checks within a group run concurrently.
 */
export function regainChecks(
  of: FaultCase,
  slug: string,
  back: ChangeWindow,
  heard = back.at,
): readonly (readonly CheckSpec[])[] {
  const { lab, step, service, moves } = of;
  const tables = moves.length > 0 ? tableChecks(lab, service, reunionWithin(service)) : [];
  return [
    [
      ...returning(of).flatMap((move) => [
        takeoverCheck('return.master', reversed(move), back, preemption(move), { notBefore: heldBack(move) }),
        ...announced(lab, step, move, { since: heard, from: back.at }),
      ]),
      ...moves.filter((m) => !m.returns).map((move) => keepsCheck('return.nopreempt', move, back)),
      // Once a partition heals, only the higher-priority director remains master.
      ...splitBy(lab, step.fault).map((vrrp) => mastersExpected(lab, vrrp, [vrrp.members[0]?.node ?? ''], slug)),
      ...withdrawalsOf(lab, step.fault).map((w) =>
        nextHopsCheck('return.nexthops', lab, w.domain, w.domain.members, rejoining(w)),
      ),
      ...(service.suspends ? [] : tables),
    ],
    // Only the master's table is checked here, so this must run after the failback.
    ...(service.suspends && tables.length > 0 ? [tables] : []),
    ...step.healed.map((e, i) => [expectationCheck(lab, e, `${slug}-healed-${i + 1}`)]),
  ];
}

/** Returns the allowed outage after the fault is healed. */
function returnBudget(of: FaultCase): Budget {
  const spared = sparing(of.step.fault);
  if (spared && of.step.outage === 'budget') return spared;
  const own = instancesUnder(of.lab, of.service);
  const { node, kind } = of.step.fault;
  // A director that received no adverts may have become a second master, and now yields.
  const torn = isBounded(of) || !faults[kind].returnsUnaware(of.step.fault, of.lab) ? [] : own;
  const back = [
    ...returning(of).map((m) => m.vrrp),
    ...splitBy(of.lab, of.step.fault),
    ...torn.filter((v) => v.members.some((m) => m.node === node)),
  ].filter((v) => own.includes(v));
  const handed = handover(of.lab, of.step.fault, back);
  const regained = isBounded(of) ? undefined : regaining(of.lab, of.service, of.step.fault);
  const moved = regained && handed.ms === 0 ? regained : after(regained, handed);
  const first = back.length > 0 ? firstCheck(of.service) : undefined;
  return first ? after(moved, first) : moved;
}

async function regain(run: FaultRun, probes: readonly Probe[]): Promise<void> {
  const { context, step, slug } = run;
  const { bed } = context;
  const from = bed.wire.newest;
  context.wait(`recovery: ${faults[step.fault.kind].words(step.fault)[1]}`);
  const back = returning(run);
  const undone = await spanOf(bed, heal(bed, step.fault, context.bootDeadline));
  const part = (await keepalivedStarts(bed, [...new Set(back.map((move) => move.from.name))])) ?? 0;
  const healed = { at: Math.max(undone.at, part), done: Math.max(undone.done, part) };
  const ready = healed.at;
  await bed.stalls.watch();
  context.faultOver(faults[step.fault.kind].words(step.fault)[1], ready);
  if (back.length > 0) context.wait(`${back[0]?.from.name} to preempt`);
  // A restarted node may become master and announce its addresses before it is reported ready.
  const heard = faults[step.fault.kind].node(step.fault) === 'ends' ? from : ready;
  for (const checks of regainChecks(run, slug, healed, heard)) await context.check(checks);
  const taken = Math.max(ready, ...back.map((move) => firstAdvert(bed, move, ready)));
  // If the outage has no limit, losses up to the end of healing are attributed to the fault.
  const since = isBounded(run) ? from : Math.max(taken, healed.done);
  const settled = Math.max(taken, bed.wire.newest);
  const plain = returnBudget(run);
  const watch = async (probe: Probe) => ({
    probe,
    outage: await noticed(context, probe, { since, settled, budget: plain, held: step.flows > 1 }),
  });
  const all = await Promise.all(probes.map(watch));
  const budget = widened(run, plain, await bed.packetsSince(heard));
  for (const { probe, outage } of all) await judgeOutage(run, { half: 'heal', outage, budget, probe, since });
}

/** Extends the recovery budget if the capture shows an announcement race, which is only known afterwards. */
function widened(run: FaultRun, plain: Budget, packets: readonly Packet[]): Budget {
  const own = instancesUnder(run.lab, run.service);
  const late = returning(run).find(({ vrrp, from, to }) => own.includes(vrrp) && crossed(vrrp, to, from, packets));
  return late ? crossing(plain, late.to.name) : plain;
}

/** Checks that the recovered master announces its addresses, if it is expected to. */
function announced(lab: Lab, step: FaultStep, move: VrrpFailover, when: AnnouncementWindow): readonly CheckSpec[] {
  const { ms, words } = preemption(move);
  const { refresh } = move.vrrp;
  if (!faults[step.fault.kind].returnsUnaware(step.fault, lab))
    return [announceCheck('return.garp', move.vrrp, [move.from], when, { ms, words })];
  return refresh > 0
    ? [announceCheck('return.garp', move.vrrp, [move.from], when, { ms: ms + refresh, words: `${words} + refresh` })]
    : [];
}

/** Returns the directors that continue to announce. */
function rest({ domain, from }: Withdrawal): readonly string[] {
  return domain.members.filter((m) => m !== from);
}

function firstAdvert(bed: Testbed, { vrrp, from }: VrrpFailover, since: number): number {
  const sent = bed.wire.since(since).find((p) => isAdvertOf(vrrp, p) && sends(vrrp, from, p));
  return sent?.at ?? since;
}

/** Checks which directors are masters after a partition begins or ends. */
function mastersExpected(lab: Lab, vrrp: VrrpInstance, nodes: readonly string[], slug: string): CheckSpec {
  const within = splitting(vrrp).ms + SCHEDULING_MARGIN_MS;
  return expectationCheck(lab, { kind: 'master', nodes, instance: vrrp.name, within, every: 20, lasts: 0 }, slug);
}

function faultTitle(step: FaultStep, moves: readonly VrrpFailover[]): string {
  const [made] = faults[step.fault.kind].words(step.fault);
  const times = step.repeat > 1 ? ` (${step.repeat} runs)` : '';
  if (step.outage === 'lasts') return `${step.service} goes down when ${made}, then recovers${times}`;
  return moves.length > 0
    ? `${step.service} stays available when ${made}: ${successorWords(moves)} takes over${times}`
    : `${step.service} stays available when ${made}${times}`;
}

/** Injects a fault and checks its impact on clients. */
export const fault: StepHandler<StepOf<'fault'>> = {
  timed: true,
  title: (lab, step) => faultTitle(step, movesOf(lab, step.fault)),
  promises: (lab, step) => faultPromises(lab, step),
  run: (context, step) => faultStep(context, step),
};
