import type { LabPage, PageData } from '../../src/page/data.ts';
import type { DotRow } from '../components/DotPlot.tsx';
import type { EnvironmentEntry } from '../components/Environment.tsx';
import type { CheckFilter } from '../components/FilterBar.tsx';
import { VERDICTS, verdictOf } from '../components/format.ts';
import type { ReportProblem } from '../components/Problems.tsx';
import { shows } from './filter.ts';
import { fragmentOf } from './route.ts';

/**
 * Lists everything that did not pass, most severe first. A lab's skipped or inconclusive checks are grouped by reason.
 */
export function problemsOf({ labs }: PageData): readonly ReportProblem[] {
  const all = labs.flatMap((lab) => {
    const found = new Map<string, ReportProblem>();
    for (const [i, step] of lab.steps.entries())
      for (const check of step.checks) {
        if (check.verdict === 'passed') continue;
        const reason = `${check.verdict} ${check.seen}`;
        const same = found.get(reason);
        const why = check.verdict === 'failed' ? `${check.seen}; expected: ${check.promised}` : check.seen;
        found.set(
          check.verdict === 'failed' ? `${reason} ${check.key}` : reason,
          same && check.verdict !== 'failed'
            ? { ...same, times: same.times + 1 }
            : {
                verdict: check.verdict,
                lab: lab.name,
                name: `${check.id} ${check.subject}`,
                why,
                href: `#${fragmentOf({ lab: lab.name, step: i + 1, check: check.key })}`,
                times: 1,
              },
        );
      }
    return [...runProblems(lab), ...found.values()];
  });
  return VERDICTS.flatMap((v) => all.filter((p) => p.verdict === v));
}

/** Returns the checks that match a filter. */
export function hitsOf(labs: readonly LabPage[], filter: CheckFilter): readonly ReportProblem[] {
  return labs.flatMap((lab) =>
    lab.steps.flatMap((step, i) =>
      step.checks
        .filter((check) => shows(filter, lab, step.title, check))
        .map((check) => ({
          verdict: check.verdict,
          lab: lab.name,
          name: `${check.id} ${check.subject}`,
          why: check.seen,
          href: `#${fragmentOf({ lab: lab.name, step: i + 1, check: check.key })}`,
          times: 1,
        })),
    ),
  );
}

/** Returns problems with the run itself, as opposed to its checks. */
function runProblems(lab: LabPage): readonly ReportProblem[] {
  const one = (name: string, why: string): ReportProblem => ({
    verdict: 'inconclusive',
    lab: lab.name,
    name,
    why,
    href: `#${fragmentOf({ lab: lab.name })}`,
    times: 1,
  });
  return [
    ...(lab.ended === undefined ? [] : [one('the run ended early', lab.ended)]),
    ...lab.left.map((change) => one('change not reverted', change)),
    ...(lab.flaky === undefined ? [] : [one('flaky', lab.flaky)]),
  ];
}

/** Summarizes the environment that the labs ran in. */
export function factsOf(labs: readonly LabPage[]): readonly EnvironmentEntry[] {
  const nodes = labs.flatMap((lab) => lab.nodes);
  const tallied = (values: readonly string[]) => {
    const counts = new Map<string, number>();
    for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
    return [...counts].map(([value, n]) => `${value} (${n} ${n === 1 ? 'node' : 'nodes'})`);
  };
  const distinct = (values: readonly string[]) => [...new Set(values.filter((v) => v !== ''))];
  return [
    { what: 'Engine', values: distinct(labs.map((lab) => lab.engine.version)).map((v) => `Docker ${v}`) },
    { what: 'Engine kernel', values: distinct(labs.map((lab) => lab.engine.kernel)) },
    {
      what: 'Node kernels',
      values: tallied(nodes.filter((n) => n.kernel !== 'none').map((n) => `${n.kernel} ${n.kernelVersion}`)),
    },
    { what: 'Load balancers', values: tallied(nodes.flatMap((n) => n.driver ?? [])) },
  ].filter((fact) => fact.values.length > 0);
}

/** Returns the dot plot rows for all steps of all labs. */
export function outagesOf(labs: readonly LabPage[]): readonly DotRow[] {
  return labs.flatMap((lab) =>
    lab.steps.flatMap((_, index) =>
      outagesOfStep(lab, index).map((row) => (labs.length > 1 ? { ...row, name: `${lab.name}: ${row.name}` } : row)),
    ),
  );
}

/** Returns a dot plot row for each check in a step that measured an outage. `index` is zero-based. */
export function outagesOfStep(lab: LabPage, index: number): readonly DotRow[] {
  const rows = new Map<string, DotRow>();
  for (const timeline of lab.steps[index]?.timelines ?? [])
    for (const o of timeline.outages) {
      const about = `${o.check.split(':')[0]} ${o.subject}`;
      const dots = [...(rows.get(about)?.dots ?? []), { value: o.outage, verdict: o.verdict }];
      rows.set(about, {
        name: timeline.title,
        about,
        href: `#${fragmentOf({ lab: lab.name, step: index + 1 })}`,
        dots,
        ...(o.budget === undefined ? {} : { budget: o.budget }),
        margin: o.margin,
      });
    }
  return [...rows.values()];
}

/** Returns the verdict of a lab, or of one of its runs. */
export function labVerdict(lab: LabPage) {
  const changed = lab.flaky !== undefined && lab.runs === undefined;
  return verdictOf(lab.counts, lab.ended !== undefined || lab.left.length > 0 || changed);
}
