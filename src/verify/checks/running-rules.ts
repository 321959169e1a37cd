import { createRuleDescriber, type RuleDescriber } from '../../config/derive/mentions.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import type { LabNode, RunningRule } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { listServerNodes } from '../../core/model/service.ts';
import { ALIKE_SERVICES, getRepresentative } from '../../core/model/service-classes.ts';
import { formatFirstItems } from '../../core/text/format.ts';
import { createRunningRulesAction } from '../actions/running-rules.ts';
import type { State } from '../prediction/state.ts';
import { type Evaluation, planCheck, type Stage } from './check.ts';

const MAX_NAMED_SERVICES = 3;

function runsUserCommands({ kind, setup, restore, keepalived, files }: LabNode): boolean {
  return kind === 'director' || (setup ?? restore ?? keepalived) !== undefined || Object.keys(files).length > 0;
}

/** A kind of rule that does not apply to a service as it does to its representative. */
interface Difference {
  readonly service: Service;
  readonly representative: Service;
  readonly kind: string;
}

type Scope = 'VIP' | 'all servers' | 'some servers';

/** Returns to which parts of a service each kind of rule may apply. */
function getScopes(service: Service, describer: RuleDescriber): ReadonlyMap<string, string> {
  const byServer = listServerNodes(service).map((node) => describer.describeServer(service, node));
  const scopes = new Map<string, Scope[]>(describer.describeVip(service).map((kind) => [kind, ['VIP']]));
  for (const kind of new Set(byServer.flat()))
    scopes.getOrInsert(kind, []).push(byServer.every((kinds) => kinds.includes(kind)) ? 'all servers' : 'some servers');
  return new Map([...scopes].map(([kind, parts]) => [kind, parts.join()]));
}

function findRule(lab: Lab, rules: readonly RunningRule[], { service, representative, kind }: Difference) {
  const applies = (describer: RuleDescriber) =>
    [service, representative].some((one) => getScopes(one, describer).has(kind));
  return rules.find((rule) => applies(createRuleDescriber(lab, [rule])));
}

/** Lists the services to which other kinds of rules apply than to their representatives. */
export function listRuleDifferences(
  lab: Lab,
  services: readonly Service[],
  rules: readonly RunningRule[],
): readonly Difference[] {
  const describer = createRuleDescriber(lab, rules);
  const servicesByName = new Map(listServices(lab).map((service) => [service.name, service]));
  return services.flatMap((service): Difference | [] => {
    const representative = servicesByName.get(getRepresentative(lab, service.name)) ?? service;
    const own = getScopes(service, describer);
    const tested = getScopes(representative, describer);
    const kind = [...own.keys(), ...tested.keys()].find((key) => own.get(key) !== tested.get(key));
    return kind === undefined ? [] : { service, representative, kind };
  });
}

function evaluateRules(lab: Lab, services: readonly Service[], rules: readonly RunningRule[]): Evaluation {
  const differences = listRuleDifferences(lab, services, rules);
  const [first] = differences;
  if (!first) return { verdict: 'passed', actual: 'no rule or route sets a service apart from its class' };
  const names = differences.filter(({ kind }) => kind === first.kind).map(({ service }) => service.name);
  const rule = findRule(lab, rules, first);
  const reason = rule ? `"${rule.text}" on ${rule.node}` : 'a rule';
  return {
    verdict: 'inconclusive',
    actual: `${first.representative.name} was tested in place of ${formatFirstItems(names, MAX_NAMED_SERVICES)}, but ${reason} sets them apart`,
    hint: 'write that rule as a line of its own in your files, or name these services in a `scenario`, so that they get their own tests',
    final: true,
  };
}

/** Checks that no rule or route of a running node sets one of these alike services apart from its representative. */
export function planRunningRulesCheck(lab: Lab, services: readonly Service[], state: State): Stage {
  if (services.length === 0 || !state.checksEveryServer) return {};
  // A fault may add rules of its own.
  const nodes = lab.nodes.filter((node) => runsUserCommands(node) && state.faults.every((f) => f.node !== node.name));
  const expected = `the same kinds of rules and routes apply to the services of each class${state.description}`;
  return planCheck(
    createRunningRulesAction(nodes),
    { id: 'service.alike', subject: ALIKE_SERVICES, expected },
    ({ value }) => evaluateRules(lab, services, value),
  );
}
