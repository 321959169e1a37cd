import { buildMeasurementStep } from '../src/app/library/measurement.ts';
import type { FaultKind } from '../src/core/model/keywords.ts';
import type { Lab } from '../src/core/model/lab.ts';
import type { FaultDefinition } from '../src/nodes/faults/fault.ts';
import { faultDefinitions } from '../src/nodes/faults/index.ts';
import { formatFaultSyntax, parseFault } from '../src/nodes/faults/parse.ts';
import { declareStepChecks } from '../src/verify/steps/plan.ts';
import { catalogue, filterCatalogue, renderLabLinks } from './labs.ts';
import { renderPacketPath } from './PacketPath.tsx';
import { escapeHtml, getCheckPageName, type ManualPage } from './page.ts';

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

/** Builds a page per fault: what it does, how it is detected, and the maximum client impact. */
export function buildFaultPages(): readonly ManualPage[] {
  return (Object.keys(faultDefinitions) as FaultKind[]).map((kind) => {
    const definition = faultDefinitions[kind];
    const labs = filterCatalogue((lab) => lab.scenario.some((s) => s.kind === 'fault' && s.fault.kind === kind));
    const example = renderExample(kind, definition, [...EXAMPLE_LABS, ...labs]);
    return {
      name: `fault-${kind}`,
      title: kind,
      section: 'Faults' as const,
      body: [
        `<p>${escapeHtml(toSentence(definition.summary))}</p>`,
        `<p>Syntax: <code>${escapeHtml(formatFaultSyntax(kind))}</code></p>`,
        example,
        '<h2>Labs</h2>',
        renderLabLinks(labs),
      ].join('\n'),
    };
  });
}

function toSentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** Renders commands, effects, expectations and the packet path for the first lab that supports the fault. */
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
      (p) => !p.id.startsWith('table.'), // table checks run in every step
    );
    return [
      `<h2>${escapeHtml(text)} in ${name}</h2>`,
      `<pre><code>lab up ${name}\nlab fault ${name} ${escapeHtml(text)}\nlab heal ${name}\nlab measure ${name} --fault ${escapeHtml(text)} --runs 10</code></pre>`,
      effects.length > 0 ? `<ul>${effects.map((line) => `<li>${escapeHtml(line)}</li>`).join('')}</ul>` : '',
      expectations.length > 0
        ? `<h3>What the test verifies</h3><ul>${expectations.map((p) => `<li><a href="${getCheckPageName(p.id)}.html">${p.id}</a>: ${escapeHtml(p.expected)}</li>`).join('')}</ul>`
        : '',
      '<h3>Packet path before the fault</h3>',
      renderPacketPath({ lab }),
    ].join('\n');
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
  ];
}
