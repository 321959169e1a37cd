import type { CheckResult, Verdict } from '../../core/events.ts';
import { createXmlElement, serializeXml, type XmlElement } from '../../core/text/xml.ts';
import { findRunHistory, getCheckKey, groupReportsByLab, groupVerdictsByCheck } from './history.ts';
import type { Report } from './report-types.ts';

function buildTestCase(lab: string, result: CheckResult, runs: readonly (Verdict | null)[]): XmlElement {
  const passed = runs.filter((v) => v === 'passed').length;
  const flaky = passed > 0 ? `flaky, passed in ${passed} of ${runs.length} runs: ` : '';
  const details = `expected: ${result.expected}\nactual: ${result.actual}`;
  const outcome = {
    passed: [],
    failed: [createXmlElement('failure', { message: `${flaky}${result.actual}` }, details)],
    inconclusive: [createXmlElement('error', { message: `inconclusive: ${result.actual}` }, details)],
    skipped: [createXmlElement('skipped', { message: result.actual })],
  }[result.verdict];
  const evidence =
    result.evidence.length > 0
      ? [createXmlElement('system-out', {}, result.evidence.map((e) => `evidence: ${e}`).join('\n'))]
      : [];
  const attributes = {
    classname: `${lab}.${result.step}`,
    name: `${result.id} ${result.subject}`,
    time: (result.ms / 1000).toFixed(3),
  };
  return createXmlElement('testcase', attributes, [...outcome, ...evidence]);
}

interface Totals {
  readonly tests: number;
  readonly failures: number;
  readonly errors: number;
  readonly skipped: number;
  readonly seconds: number;
}

function getAbortReason(report: Report): string | undefined {
  return report.interrupted ? 'interrupted before the end of the scenario' : report.error;
}

function computeTotals(report: Report): Totals {
  const { counts } = report;
  const abortCount = getAbortReason(report) === undefined ? 0 : 1;
  return {
    tests: report.results.length + abortCount,
    failures: counts.failed,
    errors: counts.inconclusive + abortCount,
    skipped: counts.skipped,
    seconds: report.ms / 1000,
  };
}

function toAttributes(totals: Totals): Readonly<Record<string, string | number>> {
  const { seconds, ...counts } = totals;
  return { ...counts, time: seconds.toFixed(3) };
}

/** Builds the suite for one run of a lab. */
function buildTestSuite(report: Report, allRuns: readonly Report[]): XmlElement {
  const history = findRunHistory(allRuns);
  const verdicts = groupVerdictsByCheck(allRuns);
  const reason = getAbortReason(report);
  const abortCases =
    reason === undefined
      ? []
      : [
          createXmlElement('testcase', { classname: report.lab, name: 'the run' }, [
            createXmlElement('error', { message: reason }),
          ]),
        ];
  const properties = [
    ['engine', `${report.engine.version} (API ${report.engine.apiVersion})`],
    ...report.nodes.map((n) => [`kernel of ${n.name}`, `${n.kernel} ${n.kernelVersion}`]),
    ...report.nodes.flatMap((n) => (n.driver === undefined ? [] : [[`driver of ${n.name}`, n.driver]])),
    ...report.software.map((s) => [`software ${s.split(' ')[0]}`, s.slice(s.indexOf(' ') + 1)]),
    ...(history ? [['history', history.runs.join(', ')]] : []),
    ...(history ? [['flaky', String(history.flaky)]] : []),
  ].map(([name = '', value = '']) => createXmlElement('property', { name, value }));
  const name = report.run !== undefined ? `${report.lab} (run ${report.run})` : report.lab;
  return createXmlElement('testsuite', { name, timestamp: report.started, ...toAttributes(computeTotals(report)) }, [
    createXmlElement('properties', {}, properties),
    ...report.results.map((r) => buildTestCase(report.lab, r, verdicts.get(getCheckKey(r))?.verdicts ?? [])),
    ...abortCases,
  ]);
}

/**
 * Formats reports as JUnit XML, with one suite per run and one case per check. Inconclusive checks are errors. A failed
 * check that passed in another run is labelled flaky.
 */
export function formatJunit(reports: readonly Report[]): string {
  const suites = groupReportsByLab(reports).flatMap((runs) => runs.map((report) => buildTestSuite(report, runs)));
  const runTotals = reports.map(computeTotals);
  const sum = (getValue: (t: Totals) => number) => runTotals.reduce((total, t) => total + getValue(t), 0);
  const totals: Totals = {
    tests: sum((t) => t.tests),
    failures: sum((t) => t.failures),
    errors: sum((t) => t.errors),
    skipped: sum((t) => t.skipped),
    seconds: sum((t) => t.seconds),
  };
  return `<?xml version="1.0" encoding="UTF-8"?>\n${serializeXml(createXmlElement('testsuites', toAttributes(totals), suites))}`;
}
