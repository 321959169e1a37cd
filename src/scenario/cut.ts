import type { Testbed } from '../checks/bed.ts';
import { type CheckSpec, promisedBy } from '../checks/check.ts';
import { tally } from '../checks/path.ts';
import { ask } from '../checks/traffic.ts';
import { driverOf } from '../drivers/index.ts';
import { cutOf } from '../faults/link-effects.ts';
import { movesOf, withdrawalsOf } from '../faults/moves.ts';
import { heal, inject } from '../faults/standing.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import { nodeOf, serviceOf } from '../model/lookup.ts';
import type { Device, LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { Step } from '../model/step.ts';
import { formatMs } from '../net/duration.ts';
import { takeover, withdrawal } from './budget.ts';
import type { StepContext } from './context.ts';
import type { StepHandler, StepOf } from './step.ts';

/** A bond stops using a dead link after three missed LACP messages, sent once a second. */
const LEAVE_MS = 3000;

/** Returns how long a service may take to fail over to another bond member, director or route. */
function leaving(lab: Lab, { node, links }: CutStep): number {
  const cuts = links.map((link) => cutOf(node, link));
  const others = cuts.flatMap((c) => [...movesOf(lab, c).map(takeover), ...withdrawalsOf(lab, c).map(withdrawal)]);
  return Math.max(LEAVE_MS, ...others.map((budget) => Math.ceil(budget.ms)));
}

/** Time allowed for a restored link to get carrier, negotiate with its peer and carry traffic. */
const REJOIN_MS = 6000;
const MARGIN_MS = 1000;
/** The connections made in each poll. They must all succeed or all fail. */
const ASKS = 10;
const ASK_MS = 300;

type CutStep = Step & { kind: 'cut' };
type Bond = Extract<Device, { kind: 'bond' }>;

function named({ links, node }: CutStep): string {
  return `${links.join(' and ')} on ${node}`;
}

function cutPromises(lab: Lab, step: CutStep): readonly CheckExpectation[] {
  return [whileCut(lab, step), onceMended(lab, step)].map(promisedBy);
}

function whileCut(lab: Lab, step: CutStep): CheckSpec {
  const service = serviceOf(lab, step.service);
  const when = `with ${named(step)} cut`;
  const leave = leaving(lab, step);
  return step.answers ? answering(service, 'cut.responds', when, leave) : silent(service, when, leave);
}

function onceMended(lab: Lab, step: CutStep): CheckSpec {
  return mended(serviceOf(lab, step.service), nodeOf(lab, step.node), step.links, `with ${named(step)} restored`);
}

/**
 * Cuts links of a node, checks that the service stays up or goes down as expected, then restores them and checks that
 * it recovers.
 */
async function cutStep(context: StepContext, step: CutStep): Promise<void> {
  const { bed } = context;
  const cuts = step.links.map((link) => cutOf(step.node, link));
  let at = 0;
  for (const cut of cuts) at = await inject(bed, cut);
  context.fault(`${named(step)} cut`, at);
  context.wait(step.answers ? 'the bond to stop using the cut link' : 'the service to stop responding');
  try {
    await context.check([whileCut(bed.lab, step)]);
  } finally {
    for (const cut of cuts) at = await heal(bed, cut, context.bootDeadline);
    context.faultOver(`${named(step)} restored`, at);
  }
  context.wait('the service to respond');
  await context.check([onceMended(bed.lab, step)]);
}

/**
 * Checks that the service responds and that LACP bonds use the restored link, so that a later step can safely cut the
 * other one.
 */
function mended(service: Service, node: LabNode, links: readonly string[], when: string): CheckSpec {
  const cards = node.interfaces.filter((i) => links.includes(i.segment)).map((i) => i.name);
  const bonds = node.devices.filter(
    (d): d is Bond => d.kind === 'bond' && d.mode === 4 && d.over.some((o) => cards.includes(o)),
  );
  const plain = answering(service, 'cut.restored', when, REJOIN_MS);
  return {
    ...plain,
    promise: `${plain.promise}${bonds.length > 0 ? `, and all members of ${bonds.map((b) => b.name).join(', ')} are active` : ''}`,
    look: async (bed) => {
      const broken: string[] = [];
      for (const bond of bonds) if (!(await isWhole(bed, node, bond))) broken.push(bond.name);
      const seen = await plain.look(bed);
      return {
        ...seen,
        ok: seen.ok && broken.length === 0,
        seen: `${seen.seen}${broken.map((b) => `, ${b} still has inactive members`).join('')}`,
      };
    },
  };
}

/**
 * Returns whether both ends of every member link are collecting and distributing (LACP port state 63). A DPDK bond is
 * inspected from its peer's kernel, and may be in state 61 because DPDK requests the slow LACP rate.
 */
async function isWhole(bed: Testbed, node: LabNode, bond: Bond): Promise<boolean> {
  const own = inKernel(bed.lab, node);
  const seen = own ? { node, bond } : partnerOf(bed.lab, node, bond);
  const text = await bed.run(seen.node.name, ['cat', `/proc/net/bonding/${seen.bond.name}`]);
  const ends = (state: RegExp) => (text.match(state) ?? []).length;
  const [fast, slow] = [ends(/port state: 63$/gm), own ? 0 : ends(/port state: 61$/gm)];
  const slaves = bond.over.length;
  return fast >= slaves && fast + slow === 2 * slaves;
}

function inKernel(lab: Lab, node: LabNode): boolean {
  return node.driver === undefined || driverOf(node).stack(lab, node).devices;
}

/** Returns the bond at the other end of the links, or the bond itself if there is none. */
function partnerOf(lab: Lab, node: LabNode, bond: Bond): { readonly node: LabNode; readonly bond: Bond } {
  const wires = (of: LabNode, { over }: Bond) =>
    of.interfaces
      .flatMap((card) => (over.includes(card.name) ? card.segment : []))
      .sort()
      .join();
  const others = lab.nodes.filter((other) => other !== node);
  const ends = others.flatMap((other) =>
    other.devices.flatMap((d) =>
      d.kind === 'bond' && wires(other, d) === wires(node, bond) ? { node: other, bond: d } : [],
    ),
  );
  return ends[0] ?? { node, bond };
}

function answering(service: Service, id: string, when: string, budget: number): CheckSpec {
  return {
    id,
    subject: service.name,
    promise: `${when}, all ${ASKS} connections succeed within ${formatMs(budget)}, margin ${formatMs(MARGIN_MS)}`,
    within: budget + MARGIN_MS,
    every: 50,
    lasting: true,
    look: async (bed) => {
      const { ok, words } = await look(bed, service);
      return { ok: ok === ASKS, seen: words };
    },
  };
}

/** Checks that the service is still down after it has had time to fail over to another path. */
function silent(service: Service, when: string, leave: number): CheckSpec {
  const began = performance.now();
  return {
    id: 'cut.unreachable',
    subject: service.name,
    promise: `${when}, all connections fail, even after ${formatMs(leave)}`,
    within: leave + MARGIN_MS,
    every: 50,
    // A stall cannot explain a response over a cut link.
    excusable: { least: Number.POSITIVE_INFINITY },
    look: async (bed) => {
      const late = performance.now() - began >= leave;
      const { ok, words } = await look(bed, service);
      return { ok: late && ok === 0, final: late, seen: words };
    },
  };
}

async function look(bed: Testbed, service: Service): Promise<{ ok: number; words: string }> {
  const requests = await ask(bed, service, { count: ASKS, timeout: ASK_MS });
  const answered = requests.filter((r) => r.status === 200);
  return {
    ok: answered.length,
    words:
      answered.length > 0
        ? `${answered.length} of ${requests.length} requests succeeded (${tally(answered.map((r) => r.server))})`
        : `0 of ${requests.length} requests succeeded`,
  };
}

/** Temporarily cuts links of a node. */
export const cut: StepHandler<StepOf<'cut'>> = {
  timed: true,
  title: (_lab, step) =>
    `${step.service} ${step.answers ? 'stays available' : 'goes down'} when ${step.node} is disconnected from ${step.links.join(' and ')}`,
  promises: (lab, step) => cutPromises(lab, step),
  run: (context, step) => cutStep(context, step),
};
