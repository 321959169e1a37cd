import type { FaultDefinition } from '../src/faults/fault.ts';
import { faults } from '../src/faults/index.ts';
import { formOf, parseFault } from '../src/faults/parse.ts';
import { stepOf } from '../src/library/measurement.ts';
import type { Lab } from '../src/model/lab.ts';
import type { FaultKind } from '../src/model/words.ts';
import { promisesOf } from '../src/scenario/run.ts';
import { catalogue, catalogueOf, labLinks } from './labs.ts';
import { checkPage, escaped, type ManualPage } from './page.ts';
import { way } from './Way.tsx';

const ADVERTS = {
  'go on': 'continue',
  stop: 'stop, and the backup takes over after the master down interval',
  resign: 'end with a priority 0 advert, and the backup takes over immediately',
  split: 'continue but do not reach another member, which can result in two masters',
} as const;
const SERVING = {
  keeps: 'keeps its connections',
  refuses: 'refuses connections, which health checks and clients detect immediately',
  silent: 'does not respond, so health checks and clients time out',
  accepts: 'accepts connections but never responds, so a connect-only health check still passes',
  open: 'responds late or not at all, and no timer in the lab bounds the delay',
} as const;

/** Labs to use for examples, in order of preference. */
const SHOWN = ['fnat-keepalived', 'dr-ospf', 'faults', 'reload'];

/** Builds a page per fault: what it does, how it is detected, and the maximum client impact. */
export function faultPages(): readonly ManualPage[] {
  return (Object.keys(faults) as FaultKind[]).map((kind) => {
    const story = faults[kind];
    const labs = catalogueOf((lab) => lab.scenario.some((s) => s.kind === 'fault' && s.fault.kind === kind));
    const example = exampleOf(kind, story, [...SHOWN, ...labs]);
    return {
      name: `fault-${kind}`,
      title: kind,
      part: 'Faults' as const,
      body: [
        `<p>${escaped(sentence(story.summary))}</p>`,
        `<p>Syntax: <code>${escaped(formOf(kind))}</code></p>`,
        example,
        '<h2>Labs</h2>',
        labLinks(labs),
      ].join('\n'),
    };
  });
}

function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** Renders commands, effects, expectations and the packet path for the first lab that supports the fault. */
function exampleOf(kind: FaultKind, story: FaultDefinition, names: readonly string[]): string {
  for (const name of names) {
    const lab = catalogue.get(name);
    const fault =
      lab &&
      targets(lab)
        .map((t) => parseFault(`${kind}:${t}`, lab))
        .find((f) => f.ok);
    if (!lab || !fault?.ok) continue;
    const { text, node } = fault.value;
    const vrrp = lab.vrrp.find((v) => v.members.some((m) => m.node === node));
    const real = lab.nodes.find((n) => n.name === node)?.kind === 'realserver';
    const noticed = [
      ...(vrrp ? [`adverts of ${node} ${ADVERTS[story.adverts(fault.value, vrrp, lab)]}`] : []),
      ...(real ? [`${node} as a real server ${SERVING[story.serving(fault.value)]}`] : []),
      ...(story.spares === undefined ? [] : [`no request may be lost, because ${story.spares}`]),
    ];
    const promised = promisesOf(lab, stepOf(lab, { fault: text, runs: 1, flows: 1 })).filter(
      (p) => !p.id.startsWith('table.'), // table checks run in every step
    );
    return [
      `<h2>${escaped(text)} in ${name}</h2>`,
      `<pre><code>lab up ${name}\nlab fault ${name} ${escaped(text)}\nlab heal ${name}\nlab measure ${name} --fault ${escaped(text)} --runs 10</code></pre>`,
      noticed.length > 0 ? `<ul>${noticed.map((line) => `<li>${escaped(line)}</li>`).join('')}</ul>` : '',
      promised.length > 0
        ? `<h3>What its test proves</h3><ul>${promised.map((p) => `<li><a href="${checkPage(p.id)}.html">${p.id}</a>: ${escaped(p.expected)}</li>`).join('')}</ul>`
        : '',
      '<h3>Packet path before the fault</h3>',
      way({ lab }),
    ].join('\n');
  }
  return '';
}

/** Lists possible fault targets: nodes, programs, links and node pairs. */
function targets({ nodes, services }: Lab): readonly string[] {
  const order = ['director', 'realserver', 'switch', 'client', 'host'];
  const names = [...nodes].sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind)).map((n) => n.name);
  return [
    ...names,
    ...names.map((n) => `${n}/keepalived`),
    ...names.slice(1).map((n) => `${names[0]}+${n}`),
    ...names.map((n) => `${n}=10%`),
    ...names.map((n) => `${n}=100ms`),
    ...names.map((n) => `${n}=1mbit`),
    ...services.flatMap((s) => s.reals.map((r) => `${r.node}=${s.vip}`)),
  ];
}
