import { masterSettles } from '../checks/adverts.ts';
import type { Testbed } from '../checks/bed.ts';
import { type CheckSpec, promisedBy } from '../checks/check.ts';
import { settleBudget } from '../checks/health.ts';
import { nodesCheck } from '../checks/nodes.ts';
import { quietChecks } from '../checks/quiet.ts';
import { exchange, type SnatTraffic, snatChecks } from '../checks/snat.ts';
import { snatTableChecks } from '../checks/table.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import { found } from '../model/lookup.ts';
import { type SnatRule, snatOn } from '../model/snat.ts';
import type { StepContext } from './context.ts';
import { unasked } from './contract.ts';
import { outsideListens } from './ready.ts';
import type { StepHandler, StepOf } from './step.ts';

/** Time allowed for the table to match when the rule has no health check. */
const TABLE_MS = 2000;

function ruleOf(lab: Lab, name: string): SnatRule {
  return found(
    lab.snat.find((s) => s.name === name),
    `SNAT rule ${name}`,
  );
}

function snatPromises(lab: Lab, name: string): readonly CheckExpectation[] {
  const rule = ruleOf(lab, name);
  return [...standingChecks(lab, rule), ...wireChecks(lab, rule, unasked, unasked)].map(promisedBy);
}

/** Returns the checks that need no traffic: nodes and the director's table match the lab. */
function standingChecks(lab: Lab, rule: SnatRule): readonly CheckSpec[] {
  return [
    nodesCheck(lab, rule.name),
    ...snatTableChecks(lab, rule, rule.health ? settleBudget(rule.health) : TABLE_MS),
  ];
}

function wireChecks(
  lab: Lab,
  rule: SnatRule,
  get: () => Promise<SnatTraffic>,
  again: () => Promise<SnatTraffic>,
): readonly CheckSpec[] {
  const captured = (exchanged: () => Promise<SnatTraffic>) => async () => {
    const { packets, answers } = await exchanged();
    return { packets, requests: Object.values(answers).flat() };
  };
  return [
    ...snatChecks(lab, rule, get),
    ...quietChecks(lab, rule.name, { traffic: captured(get), again: captured(again) }),
  ];
}

/** Returns the rule as it applies on the active director, which is the master if VRRP manages the rule's address. */
async function carried(bed: Testbed, rule: SnatRule): Promise<SnatRule> {
  const vrrp = rule.successors && bed.lab.vrrp.find((v) => v.addresses.some((a) => a.address === rule.to));
  if (!vrrp) return rule;
  await masterSettles(bed, vrrp);
  return snatOn([rule], bed.masterOf(vrrp).name)[0] ?? rule;
}

/** Verifies an SNAT rule from captured traffic. */
async function snatStep(context: StepContext, name: string): Promise<void> {
  const { bed } = context;
  const meant = ruleOf(bed.lab, name);
  const [rule] = await Promise.all([carried(bed, meant), bed.stalls.watch(), outsideListens(bed, meant)]);
  context.wait('the table to match the lab file');
  await context.check(standingChecks(bed.lab, rule));
  context.wait('traffic');
  let done: Promise<SnatTraffic> | undefined;
  const get = () => {
    done ??= exchange(bed, rule, context.slug);
    return done;
  };
  const again = () => exchange(bed, rule, `${context.slug}-again`);
  await context.check(wireChecks(bed.lab, rule, get, again));
}

export const snat: StepHandler<StepOf<'snat'>> = {
  timed: false,
  title: (_lab, { rule }) => `${rule} translates the source address of outbound traffic`,
  promises: (lab, { rule }) => snatPromises(lab, rule),
  run: (context, { rule }) => snatStep(context, rule),
};
