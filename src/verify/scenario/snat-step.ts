import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import { getDirectorSnatRules, type SnatRule } from '../../core/model/snat.ts';
import { waitForSoleMaster } from '../checks/adverts.ts';
import { type CheckSpec, toCheckExpectation } from '../checks/check.ts';
import { maxHealthSettleMs } from '../checks/health.ts';
import { buildNetworkErrorChecks } from '../checks/network-errors.ts';
import { buildNodeStateCheck } from '../checks/node-state.ts';
import { buildSnatChecks, type SnatTraffic, sendSnatTraffic } from '../checks/snat.ts';
import { buildSnatTableChecks } from '../checks/table.ts';
import type { Testbed } from '../checks/testbed.ts';
import { rejectTraffic } from './contract-step.ts';
import { waitForOutsideListening } from './readiness.ts';
import type { StepContext } from './step-context.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** Time allowed for the table to match when the rule has no health check. */
const TABLE_TIMEOUT_MS = 2000;

function getRule(lab: Lab, name: string): SnatRule {
  return requireDefined(
    lab.snat.find((s) => s.name === name),
    `SNAT rule ${name}`,
  );
}

function declareSnatChecks(lab: Lab, name: string): readonly CheckExpectation[] {
  const rule = getRule(lab, name);
  return [...buildStaticChecks(lab, rule), ...buildTrafficChecks(lab, rule, rejectTraffic, rejectTraffic)].map(
    toCheckExpectation,
  );
}

/** Returns the checks that need no traffic: nodes and the director's table match the lab. */
function buildStaticChecks(lab: Lab, rule: SnatRule): readonly CheckSpec[] {
  return [
    buildNodeStateCheck(lab, rule.name),
    ...buildSnatTableChecks(lab, rule, rule.health ? maxHealthSettleMs(rule.health) : TABLE_TIMEOUT_MS),
  ];
}

function buildTrafficChecks(
  lab: Lab,
  rule: SnatRule,
  getTraffic: () => Promise<SnatTraffic>,
  sendAgain: () => Promise<SnatTraffic>,
): readonly CheckSpec[] {
  const toBatchSource = (send: () => Promise<SnatTraffic>) => async () => {
    const { packets, responses } = await send();
    return { packets, requests: Object.values(responses).flat() };
  };
  return [
    ...buildSnatChecks(lab, rule, getTraffic),
    ...buildNetworkErrorChecks(lab, rule.name, {
      traffic: toBatchSource(getTraffic),
      sendAgain: toBatchSource(sendAgain),
    }),
  ];
}

/** Returns the rule as it applies on the active director, which is the master if VRRP manages the rule's address. */
async function resolveActiveRule(testbed: Testbed, rule: SnatRule): Promise<SnatRule> {
  const vrrp = rule.backups && testbed.lab.vrrp.find((v) => v.addresses.some((a) => a.address === rule.to));
  if (!vrrp) return rule;
  await waitForSoleMaster(testbed, vrrp);
  return getDirectorSnatRules([rule], testbed.getMaster(vrrp).name)[0] ?? rule;
}

/** Verifies an SNAT rule from captured traffic. */
async function runSnatStep(context: StepContext, name: string): Promise<void> {
  const { testbed } = context;
  const configured = getRule(testbed.lab, name);
  const [rule] = await Promise.all([
    resolveActiveRule(testbed, configured),
    testbed.stalls.watch(),
    waitForOutsideListening(testbed, configured),
  ]);
  context.reportWaiting('the table to match the lab file');
  await context.runChecks(buildStaticChecks(testbed.lab, rule));
  context.reportWaiting('traffic');
  let cached: Promise<SnatTraffic> | undefined;
  const getTraffic = () => {
    cached ??= sendSnatTraffic(testbed, rule, context.slug);
    return cached;
  };
  const sendAgain = () => sendSnatTraffic(testbed, rule, `${context.slug}-again`);
  await context.runChecks(buildTrafficChecks(testbed.lab, rule, getTraffic, sendAgain));
}

export const snatStepHandler: StepHandler<StepOf<'snat'>> = {
  timed: false,
  title: (_lab, { rule }) => `${rule} translates the source address of outbound traffic`,
  declareChecks: (lab, { rule }) => declareSnatChecks(lab, rule),
  run: (context, { rule }) => runSnatStep(context, rule),
};
