import type { CheckResult, Verdict } from '../events.ts';
import { element, writeXml, type XmlElement } from '../xml.ts';
import { byLab, checkKey, historyIn, verdictsOf } from './history.ts';
import type { Report } from './report-types.ts';

function testcase(lab: string, r: CheckResult, runs: readonly (Verdict | null)[]): XmlElement {
  const passed = runs.filter((v) => v === 'passed').length;
  const flaky = passed > 0 ? `flaky, passed in ${passed} of ${runs.length} runs: ` : '';
  const details = `promised: ${r.expected}\nseen: ${r.actual}`;
  const outcome = {
    passed: [],
    failed: [element('failure', { message: `${flaky}${r.actual}` }, details)],
    inconclusive: [element('error', { message: `inconclusive: ${r.actual}` }, details)],
    skipped: [element('skipped', { message: r.actual })],
  }[r.verdict];
  const evidence =
    r.evidence.length > 0 ? [element('system-out', {}, r.evidence.map((e) => `evidence: ${e}`).join('\n'))] : [];
  const attributes = {
    classname: `${lab}.${r.step}`,
    name: `${r.id} ${r.subject}`,
    time: (r.ms / 1000).toFixed(3),
  };
  return element('testcase', attributes, [...outcome, ...evidence]);
}

interface Totals {
  readonly tests: number;
  readonly failures: number;
  readonly errors: number;
  readonly skipped: number;
  readonly seconds: number;
}

function early(report: Report): string | undefined {
  return report.interrupted ? 'interrupted before the end of the scenario' : report.error;
}

function totalsOf(report: Report): Totals {
  const { counts } = report;
  const ended = early(report) === undefined ? 0 : 1;
  return {
    tests: report.results.length + ended,
    failures: counts.failed,
    errors: counts.inconclusive + ended,
    skipped: counts.skipped,
    seconds: report.ms / 1000,
  };
}

function attributes(t: Totals): Readonly<Record<string, string | number>> {
  const { seconds, ...counts } = t;
  return { ...counts, time: seconds.toFixed(3) };
}

/** Builds the suite for one run of a lab. */
function suite(report: Report, all: readonly Report[]): XmlElement {
  const history = historyIn(all);
  const verdicts = verdictsOf(all);
  const why = early(report);
  const ended =
    why === undefined
      ? []
      : [element('testcase', { classname: report.lab, name: 'the run' }, [element('error', { message: why })])];
  const properties = [
    ['engine', `${report.engine.version} (API ${report.engine.apiVersion})`],
    ...report.nodes.map((n) => [`kernel of ${n.name}`, `${n.kernel} ${n.kernelVersion}`]),
    ...report.nodes.flatMap((n) => (n.driver === undefined ? [] : [[`driver of ${n.name}`, n.driver]])),
    ...report.software.map((s) => [`software ${s.split(' ')[0]}`, s.slice(s.indexOf(' ') + 1)]),
    ...(history ? [['history', history.runs.join(', ')]] : []),
    ...(history ? [['flaky', String(history.flaky)]] : []),
  ].map(([name = '', value = '']) => element('property', { name, value }));
  const name = report.run !== undefined ? `${report.lab} (run ${report.run})` : report.lab;
  return element('testsuite', { name, timestamp: report.started, ...attributes(totalsOf(report)) }, [
    element('properties', {}, properties),
    ...report.results.map((r) => testcase(report.lab, r, verdicts.get(checkKey(r))?.verdicts ?? [])),
    ...ended,
  ]);
}

/**
 * Formats reports as JUnit XML, with one suite per run and one case per check. Inconclusive checks are errors. A failed
 * check that passed in another run is labelled flaky.
 */
export function junit(reports: readonly Report[]): string {
  const suites = byLab(reports).flatMap((runs) => runs.map((report) => suite(report, runs)));
  const each = reports.map(totalsOf);
  const sum = (of: (t: Totals) => number) => each.reduce((total, t) => total + of(t), 0);
  const all: Totals = {
    tests: sum((t) => t.tests),
    failures: sum((t) => t.failures),
    errors: sum((t) => t.errors),
    skipped: sum((t) => t.skipped),
    seconds: sum((t) => t.seconds),
  };
  return `<?xml version="1.0" encoding="UTF-8"?>\n${writeXml(element('testsuites', attributes(all), suites))}`;
}
