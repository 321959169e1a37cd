import { getRoutingDomains } from '../../../core/model/lookup.ts';
import { listNextHops, listStandbys } from '../../../core/model/routing-protocols.ts';
import type { Fault } from '../../../core/model/step.ts';
import { formatFirstItems } from '../../../core/text/format.ts';
import { getProgramTitle, PROXY_PROGRAMS } from '../../../programs/index.ts';
import { createInjectAction } from '../../actions/faults.ts';
import { createCompareProxyAction } from '../../actions/proxies.ts';
import { isBackup, type Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';

/** The lab has stand-ins only for the files and names that a proxy needs at its start. */
const MISSING_INPUT = /no such file|could not resolve|host not found|unable to (stat|load)|(failed to|error) open/i;

/** Says so if a VIP has a master or next hop for which all of these reloaded nodes stay backups. */
export function describeIdleBackup({ lab, step, fault }: Phase, nodes: readonly string[]): string | undefined {
  const masters = step.during.filter((expectation) => expectation.kind === 'master');
  const takeovers = masters.filter((master) => master.nodes.join() === fault.node);
  const unmoved = lab.vrrp.filter(({ name }) => !takeovers.some(({ instance = name }) => instance === name));
  const vrrp = unmoved.find((instance) => nodes.every((node) => isBackup(instance, node)));
  const domain = getRoutingDomains(lab).find((one) => nodes.every((node) => listStandbys(one).includes(node)));
  const active = vrrp?.members[0]?.node ?? (domain && listNextHops(domain)[0]);
  if (active === undefined) return undefined;
  return `${fault.node} is a backup of ${active}, so no request uses the file; add kill:${active} before the reload in \`inject\``;
}

/** Describes why a program has not read the files of the fault that reloaded it. */
export function describeRefusedReload(recording: Recording, fault: Fault): string | undefined {
  const { program = '' } = fault;
  const { rejection, problem } = recording.result(createInjectAction(fault)).value;
  const title = getProgramTitle(program);
  if (rejection === undefined) return problem && `${title} did not reload: ${problem}`;
  const errorPattern = PROXY_PROGRAMS.find(({ name }) => name === program)?.errorPattern;
  const lines = rejection.split('\n');
  const errors = lines.filter((line) => errorPattern?.test(line));
  return `${title} rejects it: ${formatFirstItems(errors.length > 0 ? errors : lines, 3)}`;
}

/** Checks that a proxy has applied the file with which a fault has reloaded it. */
export function planProxyReload(phase: Phase, path: string): Stage {
  const { fault } = phase;
  const { node, program = '' } = fault;
  const reloadedNodes = phase.step.faults.filter(({ configFile }) => configFile).map((reload) => reload.node);
  const compare = createCompareProxyAction(fault);
  const evaluate = (recording: Recording): Evaluation => {
    const refusal = describeRefusedReload(recording, fault);
    const isRejected = recording.result(createInjectAction(fault)).value.rejection !== undefined;
    if (isRejected && MISSING_INPUT.test(refusal ?? ''))
      return { verdict: 'inconclusive', actual: `${refusal}; if that is no typo, add \`files\` or \`hostnames\`` };
    if (refusal) return { verdict: 'failed', actual: refusal };
    const differences = recording.result(compare).value;
    if (differences.length > 0) return { verdict: 'failed', actual: formatFirstItems(differences, 3) };
    const idleBackup = describeIdleBackup(phase, reloadedNodes);
    if (idleBackup) return { verdict: 'inconclusive', actual: idleBackup };
    const untested = [
      `whether your servers pass the health checks of ${path}: the lab's servers answer whatever it asks for`,
    ];
    return { verdict: 'passed', actual: 'applied', untested };
  };
  const expected = `${getProgramTitle(program)} accepts ${path}, and has its servers`;
  const check = { id: 'fault.applied', subject: node, expected, evaluate } as const;
  return { actions: [compare], checks: [check] };
}
