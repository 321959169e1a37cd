import type { LabPage, PageData } from '../../src/report/page/data.ts';
import type { DotRow } from '../components/DotPlot.tsx';
import type { EnvironmentEntry } from '../components/Environment.tsx';
import type { CheckFilter } from '../components/FilterBar.tsx';
import { formatCheckName, summarizeVerdict, VERDICTS } from '../components/format.ts';
import type { ReportProblem } from '../components/Problems.tsx';
import { checkMatchesFilter } from './filter.ts';
import { toFragment } from './route.ts';

/**
 * Lists everything that did not pass, most severe first. A lab's checks that did not fail are grouped by reason.
 */
export function collectReportProblems({ labs }: PageData): readonly ReportProblem[] {
  const problems = labs.flatMap((lab) => {
    const problemsByKey = new Map<string, ReportProblem>();
    for (const [i, step] of lab.steps.entries())
      for (const check of step.checks) {
        if (check.verdict === 'passed' || check.verdict === 'measured') continue;
        const groupKey = `${check.verdict} ${check.actual}`;
        const existing = problemsByKey.get(groupKey);
        const reason = check.verdict === 'failed' ? `${check.actual}; expected: ${check.expected}` : check.actual;
        problemsByKey.set(
          check.verdict === 'failed' ? `${groupKey} ${check.key}` : groupKey,
          existing && check.verdict !== 'failed'
            ? { ...existing, count: existing.count + 1 }
            : {
                verdict: check.verdict,
                lab: lab.name,
                name: formatCheckName(check),
                reason,
                href: `#${toFragment({ lab: lab.name, step: i + 1, check: check.key })}`,
                count: 1,
              },
        );
      }
    return [...getRunProblems(lab), ...problemsByKey.values()];
  });
  return VERDICTS.flatMap((v) => problems.filter((p) => p.verdict === v));
}

/** Returns the checks that match a filter. */
export function searchChecks(labs: readonly LabPage[], filter: CheckFilter): readonly ReportProblem[] {
  return labs.flatMap((lab) =>
    lab.steps.flatMap((step, i) =>
      step.checks
        .filter((check) => checkMatchesFilter(filter, lab, step.title, check))
        .map((check) => ({
          verdict: check.verdict,
          lab: lab.name,
          name: formatCheckName(check),
          reason: check.actual,
          href: `#${toFragment({ lab: lab.name, step: i + 1, check: check.key })}`,
          count: 1,
        })),
    ),
  );
}

/** Returns problems with the run itself, as opposed to its checks. */
function getRunProblems(lab: LabPage): readonly ReportProblem[] {
  const createProblem = (name: string, reason: string): ReportProblem => ({
    verdict: 'inconclusive',
    lab: lab.name,
    name,
    reason,
    href: `#${toFragment({ lab: lab.name })}`,
    count: 1,
  });
  return [
    ...(lab.abortReason === undefined
      ? []
      : [createProblem(lab.verdict === 'untested' ? 'not tested' : 'the run ended early', lab.abortReason)]),
    ...lab.unrevertedChanges.map((change) => createProblem('change not reverted', change)),
    ...(lab.flaky === undefined ? [] : [createProblem('flaky', lab.flaky)]),
  ];
}

/** Summarizes the environment that the labs ran in. */
export function getEnvironmentEntries(labs: readonly LabPage[]): readonly EnvironmentEntry[] {
  const nodes = labs.flatMap((lab) => lab.nodes);
  const tally = (values: readonly string[]) => {
    const counts = new Map<string, number>();
    for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
    return [...counts].map(([value, n]) => `${value} (${n} ${n === 1 ? 'node' : 'nodes'})`);
  };
  const distinct = (values: readonly string[]) => [...new Set(values.filter((v) => v !== ''))];
  return [
    { label: 'Engine', values: distinct(labs.map((lab) => lab.engine.version)).map((v) => `Docker ${v}`) },
    {
      label: 'Clock',
      values: distinct(labs.map(({ virtualTime }) => (virtualTime ? `virtual, seed ${virtualTime.seed}` : 'real'))),
    },
    { label: 'Engine kernel', values: distinct(labs.map((lab) => lab.engine.kernel)) },
    {
      label: 'Node kernels',
      values: tally(nodes.filter((n) => n.kernel !== 'none').map((n) => `${n.kernel} ${n.kernelVersion}`)),
    },
    { label: 'Versions', values: labs.length === 1 ? nodes.flatMap(describeNodeVersions) : [] },
    { label: 'Load balancers', values: tally(nodes.flatMap((n) => n.driver ?? [])) },
  ].filter((fact) => fact.values.length > 0);
}

function describeNodeVersions({ name, software = [] }: LabPage['nodes'][number]): string[] {
  return software.length > 0 ? [`${name}: ${software.join('; ')}`] : [];
}

/** Returns the dot plot rows for all steps of all labs. */
export function getOutageRows(labs: readonly LabPage[]): readonly DotRow[] {
  return labs.flatMap((lab) =>
    lab.steps.flatMap((_, index) =>
      getStepOutageRows(lab, index).map((row) =>
        labs.length > 1 ? { ...row, name: `${lab.name}: ${row.name}` } : row,
      ),
    ),
  );
}

/** Returns a dot plot row for each check in a step that measured an outage. `index` is zero-based. */
export function getStepOutageRows(lab: LabPage, index: number): readonly DotRow[] {
  const rows = new Map<string, DotRow>();
  for (const outage of lab.steps[index]?.outages ?? []) {
    const [checkId] = outage.check.split(':');
    const key = `${outage.change} ${checkId} ${outage.subject}`;
    const dots = [...(rows.get(key)?.dots ?? []), { outageMs: outage.outageMs, verdict: outage.verdict }];
    rows.set(key, {
      name: outage.change,
      description: outage.subject,
      href: `#${toFragment({ lab: lab.name, step: index + 1 })}`,
      dots,
      ...(outage.budgetMs === undefined ? {} : { budgetMs: outage.budgetMs }),
      toleranceMs: outage.toleranceMs,
    });
  }
  return [...rows.values()];
}

/** Returns the verdict of a lab, or of one of its runs. */
export function getLabVerdict(lab: LabPage) {
  const isFlaky = lab.flaky !== undefined && lab.runs === undefined;
  return summarizeVerdict(
    lab.counts,
    !['passed', 'skipped'].includes(lab.verdict) || lab.unrevertedChanges.length > 0 || isFlaky,
  );
}
