import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, getService } from '../../core/model/lookup.ts';
import type { Device, LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import type { Step } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { healFault, injectFault } from '../../deploy/faults/active.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { predictFailovers, predictWithdrawals } from '../../nodes/faults/failovers.ts';
import { createCutFault } from '../../nodes/faults/link-effects.ts';
import { type CheckSpec, toCheckExpectation } from '../checks/check.ts';
import { formatTally } from '../checks/request-path.ts';
import type { Testbed } from '../checks/testbed.ts';
import { sendRequests } from '../checks/traffic.ts';
import { getTakeoverBudget, getWithdrawalBudget } from './budget.ts';
import type { StepContext } from './step-context.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** A bond stops using a dead link after three missed LACP messages, sent once a second. */
const BOND_FAILOVER_MS = 3000;

/** Returns how long a service may take to fail over to another bond member, director or route. */
function maxRerouteMs(lab: Lab, { node, links }: CutStep): number {
  const cuts = links.map((link) => createCutFault(node, link));
  const budgets = cuts.flatMap((c) => [
    ...predictFailovers(lab, c).map(getTakeoverBudget),
    ...predictWithdrawals(lab, c).map(getWithdrawalBudget),
  ]);
  return Math.max(BOND_FAILOVER_MS, ...budgets.map((budget) => Math.ceil(budget.ms)));
}

/** Time allowed for a restored link to get carrier, negotiate with its peer and carry traffic. */
const REJOIN_MS = 6000;
const MARGIN_MS = 1000;
/** The connections made in each poll. They must all succeed or all fail. */
const REQUEST_COUNT = 10;
const REQUEST_TIMEOUT_MS = 300;

type CutStep = Step & { kind: 'cut' };
type Bond = Extract<Device, { kind: 'bond' }>;

function describeLinks({ links, node }: CutStep): string {
  return `${links.join(' and ')} on ${node}`;
}

function declareCutChecks(lab: Lab, step: CutStep): readonly CheckExpectation[] {
  return [buildCheckWhileCut(lab, step), buildCheckAfterRestore(lab, step)].map(toCheckExpectation);
}

function buildCheckWhileCut(lab: Lab, step: CutStep): CheckSpec {
  const service = getService(lab, step.service);
  const condition = `with ${describeLinks(step)} cut`;
  const rerouteMs = maxRerouteMs(lab, step);
  return step.expectsResponse
    ? buildAvailableCheck(service, 'cut.responds', condition, rerouteMs)
    : buildUnavailableCheck(service, condition, rerouteMs);
}

function buildCheckAfterRestore(lab: Lab, step: CutStep): CheckSpec {
  return buildRecoveryCheck(
    getService(lab, step.service),
    getNode(lab, step.node),
    step.links,
    `with ${describeLinks(step)} restored`,
  );
}

/**
 * Cuts links of a node, checks that the service stays up or goes down as expected, then restores them and checks that
 * it recovers.
 */
async function runCutStep(context: StepContext, step: CutStep): Promise<void> {
  const { testbed } = context;
  const cuts = step.links.map((link) => createCutFault(step.node, link));
  let timeUs = 0;
  for (const cut of cuts) timeUs = await injectFault(testbed, cut);
  context.reportFault(`${describeLinks(step)} cut`, timeUs);
  context.reportWaiting(
    step.expectsResponse ? 'the bond to stop using the cut link' : 'the service to stop responding',
  );
  try {
    await context.runChecks([buildCheckWhileCut(testbed.lab, step)]);
  } finally {
    for (const cut of cuts) timeUs = await healFault(testbed, cut, context.bootTimeoutMs);
    context.reportRecovery(`${describeLinks(step)} restored`, timeUs);
  }
  context.reportWaiting('the service to respond');
  await context.runChecks([buildCheckAfterRestore(testbed.lab, step)]);
}

/**
 * Checks that the service responds and that LACP bonds use the restored link, so that a later step can safely cut the
 * other one.
 */
function buildRecoveryCheck(service: Service, node: LabNode, links: readonly string[], condition: string): CheckSpec {
  const interfaces = node.interfaces.filter((i) => links.includes(i.segment)).map((i) => i.name);
  const bonds = node.devices.filter(
    (d): d is Bond => d.kind === 'bond' && d.mode === 4 && d.over.some((o) => interfaces.includes(o)),
  );
  const baseCheck = buildAvailableCheck(service, 'cut.restored', condition, REJOIN_MS);
  return {
    ...baseCheck,
    expected: `${baseCheck.expected}${bonds.length > 0 ? `, and all members of ${bonds.map((b) => b.name).join(', ')} are active` : ''}`,
    observe: async (testbed) => {
      const degraded: string[] = [];
      for (const bond of bonds) if (!(await isBondComplete(testbed, node, bond))) degraded.push(bond.name);
      const observation = await baseCheck.observe(testbed);
      return {
        ...observation,
        ok: observation.ok && degraded.length === 0,
        actual: `${observation.actual}${degraded.map((b) => `, ${b} still has inactive members`).join('')}`,
      };
    },
  };
}

/**
 * Returns whether both ends of every member link are collecting and distributing (LACP port state 63). A DPDK bond is
 * inspected from its peer's kernel, and may be in state 61 because DPDK requests the slow LACP rate.
 */
async function isBondComplete(testbed: Testbed, node: LabNode, bond: Bond): Promise<boolean> {
  const isKernelBond = usesKernelDevices(testbed.lab, node);
  const inspected = isKernelBond ? { node, bond } : findPeerBond(testbed.lab, node, bond);
  const text = await testbed.run(inspected.node.name, ['cat', `/proc/net/bonding/${inspected.bond.name}`]);
  const countPorts = (state: RegExp) => (text.match(state) ?? []).length;
  const fast = countPorts(/port state: 63$/gm);
  const slow = isKernelBond ? 0 : countPorts(/port state: 61$/gm);
  const memberCount = bond.over.length;
  return fast >= memberCount && fast + slow === 2 * memberCount;
}

function usesKernelDevices(lab: Lab, node: LabNode): boolean {
  return node.driver === undefined || getDriver(node).getKernelScope(lab, node).devices;
}

/** Returns the bond at the other end of the links, or the bond itself if there is none. */
function findPeerBond(lab: Lab, node: LabNode, bond: Bond): { readonly node: LabNode; readonly bond: Bond } {
  const getSegmentKey = (owner: LabNode, { over }: Bond) =>
    owner.interfaces
      .flatMap((iface) => (over.includes(iface.name) ? iface.segment : []))
      .sort()
      .join();
  const others = lab.nodes.filter((other) => other !== node);
  const peers = others.flatMap((other) =>
    other.devices.flatMap((d) =>
      d.kind === 'bond' && getSegmentKey(other, d) === getSegmentKey(node, bond) ? { node: other, bond: d } : [],
    ),
  );
  return peers[0] ?? { node, bond };
}

function buildAvailableCheck(service: Service, id: string, condition: string, budgetMs: number): CheckSpec {
  return {
    id,
    subject: service.name,
    expected: `${condition}, all ${REQUEST_COUNT} connections succeed within ${formatMs(budgetMs)}, margin ${formatMs(MARGIN_MS)}`,
    timeoutMs: budgetMs + MARGIN_MS,
    intervalMs: 50,
    reflectsCurrentState: true,
    observe: async (testbed) => {
      const { successCount, description } = await probeService(testbed, service);
      return { ok: successCount === REQUEST_COUNT, actual: description };
    },
  };
}

/** Checks that the service is still down after it has had time to fail over to another path. */
function buildUnavailableCheck(service: Service, condition: string, rerouteMs: number): CheckSpec {
  const startMs = performance.now();
  return {
    id: 'cut.unreachable',
    subject: service.name,
    expected: `${condition}, all connections fail, even after ${formatMs(rerouteMs)}`,
    timeoutMs: rerouteMs + MARGIN_MS,
    intervalMs: 50,
    // A stall cannot explain a response over a cut link.
    stallCriteria: { minTotalMs: Number.POSITIVE_INFINITY },
    observe: async (testbed) => {
      const waitedEnough = performance.now() - startMs >= rerouteMs;
      const { successCount, description } = await probeService(testbed, service);
      return { ok: waitedEnough && successCount === 0, final: waitedEnough, actual: description };
    },
  };
}

async function probeService(
  testbed: Testbed,
  service: Service,
): Promise<{ successCount: number; description: string }> {
  const requests = await sendRequests(testbed, service, { count: REQUEST_COUNT, timeoutMs: REQUEST_TIMEOUT_MS });
  const successful = requests.filter((r) => r.status === 200);
  return {
    successCount: successful.length,
    description:
      successful.length > 0
        ? `${successful.length} of ${requests.length} requests succeeded (${formatTally(successful.map((r) => r.server))})`
        : `0 of ${requests.length} requests succeeded`,
  };
}

/** Temporarily cuts links of a node. */
export const cutStepHandler: StepHandler<StepOf<'cut'>> = {
  timed: true,
  title: (_lab, step) =>
    `${step.service} ${step.expectsResponse ? 'stays available' : 'goes down'} when ${step.node} is disconnected from ${step.links.join(' and ')}`,
  declareChecks: (lab, step) => declareCutChecks(lab, step),
  run: (context, step) => runCutStep(context, step),
};
