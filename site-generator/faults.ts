import { buildMeasurementStep } from '../src/app/library/measurement.ts';
import { FAULT_KINDS, faultDefinitions } from '../src/cluster/faults/definitions.ts';
import type { FaultDefinition } from '../src/cluster/faults/fault.ts';
import { formatFaultSyntax, parseFault } from '../src/cluster/faults/parse.ts';
import { CHECKS } from '../src/core/model/checks.ts';
import type { Lab } from '../src/core/model/lab.ts';
import type { FaultKind } from '../src/core/model/step.ts';
import { listStepFaults } from '../src/core/model/step.ts';
import { declareStepChecks } from '../src/verify/steps/plan.ts';
import { catalogue, filterCatalogue, renderLabLinks } from './labs.ts';
import { joinBlocks, linkToCheck, renderCode, renderList, toSentence } from './markdown.ts';

const ADVERT_EFFECTS = {
  continue: 'continue',
  stop: 'stop, and the backup takes over after the master down interval',
  resign: 'end with a priority 0 advert, and the backup takes over immediately',
  split: 'continue but do not reach another member, which can result in two masters',
} as const;
const SERVING_EFFECTS = {
  draining: 'keeps its connections',
  refusing: 'refuses connections, which health checks and clients detect immediately',
  silent: 'does not respond, so health checks and clients time out',
  unresponsive: 'accepts connections but never responds, so a connect-only health check still passes',
  unbounded: 'responds late or not at all, and no timer in the lab bounds the delay',
} as const;

/** Labs to use for examples, in order of preference. */
const EXAMPLE_LABS = ['fnat-keepalived', 'dr-ospf', 'faults', 'reload'];

/** Lists each fault: what it does, and what a test expects while it is active. */
export function renderFaultReference(): string {
  const sections = FAULT_KINDS.map((kind) => {
    const definition = faultDefinitions[kind];
    const labs = filterCatalogue((lab) => lab.scenario.flatMap(listStepFaults).some((fault) => fault.kind === kind));
    return joinBlocks(
      `## ${kind}`,
      toSentence(definition.summary),
      `Syntax: \`${formatFaultSyntax(kind)}\``,
      renderExample(kind, definition, [...EXAMPLE_LABS, ...labs]),
      renderLabLinks(labs),
    );
  });
  return joinBlocks(
    '# Faults',
    'Inject a fault with `lab fault` and undo it with `lab heal`. `lab measure` and the [`fault` step](/scenarios.md#expected-outages) do both, and measure the outage.',
    ...sections,
  );
}

/** Renders the command, effects and expectations for the first lab that supports the fault. */
function renderExample(kind: FaultKind, definition: FaultDefinition, names: readonly string[]): string {
  for (const name of names) {
    const lab = catalogue.get(name);
    const fault =
      lab &&
      listCandidateTargets(lab)
        .map((t) => parseFault(`${kind}:${t}`, lab))
        .find((f) => f.ok);
    if (!lab || !fault?.ok) continue;
    const { text, node } = fault.value;
    const vrrp = lab.vrrp.find((v) => v.members.some((m) => m.node === node));
    const isRealServer = lab.nodes.find((n) => n.name === node)?.kind === 'realserver';
    const effects = [
      ...(vrrp ? [`adverts of ${node} ${ADVERT_EFFECTS[definition.getAdvertEffect(fault.value, vrrp, lab)]}`] : []),
      ...(isRealServer ? [`${node} as a real server ${SERVING_EFFECTS[definition.getServerEffect(fault.value)]}`] : []),
      ...(definition.losslessReason === undefined
        ? []
        : [`no request may be lost, because ${definition.losslessReason}`]),
    ];
    const expectations = declareStepChecks(lab, buildMeasurementStep(lab, { fault: text, runs: 1, flows: 1 })).filter(
      (p) => CHECKS[p.id].kind !== 'table', // table checks run in every step
    );
    return joinBlocks(
      renderCode('sh', `lab fault ${name} ${text}`),
      renderList('In this example:', effects),
      renderList(
        'A test expects:',
        expectations.map(({ id, expected }) => `${linkToCheck(id)}: ${expected}`),
      ),
    );
  }
  return '';
}

/** Lists possible fault targets: nodes, programs, links and node pairs. */
function listCandidateTargets({ nodes, services }: Lab): readonly string[] {
  const order = ['director', 'realserver', 'switch', 'client', 'host'];
  const names = [...nodes].sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind)).map((n) => n.name);
  return [
    ...names,
    ...names.map((n) => `${n}/keepalived`),
    ...names.slice(1).map((n) => `${names[0]}+${n}`),
    ...names.map((n) => `${n}=10%`),
    ...names.map((n) => `${n}=100ms`),
    ...names.map((n) => `${n}=1mbit`),
    ...services.flatMap((s) => s.realServers.map((r) => `${r.node}=${s.vip}`)),
    ...services.map((s) => `${names[0]}=${s.vip}`),
  ];
}
