import { type CheckResult, countResults, type Diagnosis, type Verdict } from '../../core/events.ts';
import { listCaveats } from '../../core/model/user-files.ts';
import { createXmlElement, serializeXml, type XmlElement } from '../../core/text/xml.ts';
import { listGroups, sum } from '../../core/util/lists.ts';
import { describeRunError, findRunHistory, getCheckKey, groupVerdictsByCheck, type Report } from './history.ts';

/** Returns the lines that explain a result, as `label: text`. */
export function listResultDetails({ expected, actual, reproduce }: CheckResult): readonly string[] {
  return [`expected: ${expected}`, `actual: ${actual}`, ...(reproduce ? [`reproduce: ${reproduce}`] : [])];
}

/** Returns a diagnosis as lines: its summary, then `label: text`. Without a confirmed fix, it is marked as an observation. */
export function listDiagnosisDetails(diagnosis: Diagnosis): readonly string[] {
  const { cause, summary, nodes, evidence, fix, confirmation, path, source, quote, hint } = diagnosis;
  const label = (name: string, ...texts: readonly (string | undefined)[]) =>
    texts.filter(Boolean).map((text) => `${name}: ${text}`);
  return [
    confirmation === undefined && cause !== 'unknown' ? `(observed) ${summary}` : summary,
    ...label('node', nodes.join(', ')),
    ...label('path', path),
    ...label('source', source),
    ...label('evidence', quote, ...evidence),
    ...label('hint', hint),
    ...label('fix', fix),
    ...label('confirmed', confirmation),
  ];
}

function buildOutput(lines: readonly string[]): readonly XmlElement[] {
  return lines.length > 0 ? [createXmlElement('system-out', {}, lines.join('\n'))] : [];
}

/** A step repeats a check in each state. CI tools merge cases of the same name, so `occurrence` numbers them. */
function buildTestCase(lab: string, result: CheckResult, runs: readonly (Verdict | null)[], occurrence: number) {
  const passed = runs.filter((v) => v === 'passed').length;
  const flaky = passed > 0 ? `flaky, passed in ${passed} of ${runs.length} runs: ` : '';
  const details = listResultDetails(result).join('\n');
  const outcome = {
    passed: [],
    failed: [createXmlElement('failure', { message: `${flaky}${result.actual}` }, details)],
    inconclusive: [createXmlElement('error', { message: `inconclusive: ${result.actual}` }, details)],
    warning: [createXmlElement('skipped', { message: `warning: ${result.actual}` })],
    measured: [createXmlElement('skipped', { message: `measured: ${result.actual}` })],
    blocked: [createXmlElement('skipped', { message: result.actual })],
    skipped: [createXmlElement('skipped', { message: result.actual })],
  }[result.verdict];
  const output = [...(result.value ? [`value: ${result.value}`] : []), ...result.evidence.map((e) => `evidence: ${e}`)];
  const attributes = {
    classname: `${lab}.${result.step}`,
    name: `${result.id} ${result.subject}${occurrence > 1 ? ` (${occurrence})` : ''}`,
    time: (result.ms / 1000).toFixed(3),
  };
  return createXmlElement('testcase', attributes, [...outcome, ...buildOutput(output)]);
}

function computeTotals(reports: readonly Report[]): Readonly<Record<string, string | number>> {
  const results = reports.flatMap((report) => report.results);
  const counts = countResults(results);
  const runErrors = reports.filter((report) => describeRunError(report) !== undefined).length;
  return {
    tests: results.length + runErrors,
    failures: counts.failed,
    errors: counts.inconclusive + runErrors,
    skipped: counts.skipped + counts.blocked + counts.warning + counts.measured,
    time: (sum(reports.map(({ ms }) => ms)) / 1000).toFixed(3),
  };
}

/** Lists every attempt of a run. Retried checks are skipped, so that CI tools agree with the exit code. */
function listAttempts(report: Report): readonly Report[] {
  const markRetried = (r: CheckResult): CheckResult =>
    r.verdict === 'inconclusive' ? { ...r, verdict: 'skipped', actual: `inconclusive, retried: ${r.actual}` } : r;
  const earlier = (report.attempts ?? []).map((attempt, i) => ({
    ...attempt,
    lab: `${report.lab} (attempt ${i + 1})`,
    results: attempt.results.map(markRetried),
  }));
  return [...earlier, report];
}

/** Builds the suite for one run of a lab. */
function buildTestSuite(report: Report, allRuns: readonly Report[]): XmlElement {
  const history = findRunHistory(allRuns);
  const verdicts = groupVerdictsByCheck(allRuns);
  const message = describeRunError(report);
  const runCase = { classname: report.lab, name: 'the run' };
  const properties = [
    ['engine', `${report.engine.version} (API ${report.engine.apiVersion})`],
    ...report.nodes.map((n) => [`kernel of ${n.name}`, `${n.kernel} ${n.kernelVersion}`]),
    ...report.nodes.flatMap((n) => (n.driver === undefined ? [] : [[`driver of ${n.name}`, n.driver]])),
    ...report.software.map((s) => [`software ${s.split(' ')[0]}`, s.slice(s.indexOf(' ') + 1)]),
    ...(history ? [['history', history.runs.join(', ')]] : []),
    ...(history ? [['flaky', String(history.flaky)]] : []),
  ].map(([name = '', value = '']) => createXmlElement('property', { name, value }));
  const occurrences = new Map<string, number>();
  const cases = report.results.map((result) => {
    const key = getCheckKey(result);
    const occurrence = (occurrences.get(key) ?? 0) + 1;
    occurrences.set(key, occurrence);
    return buildTestCase(report.lab, result, verdicts.get(key)?.verdicts ?? [], occurrence);
  });
  const name = report.run !== undefined ? `${report.lab} (run ${report.run})` : report.lab;
  return createXmlElement('testsuite', { name, timestamp: report.started, ...computeTotals([report]) }, [
    createXmlElement('properties', {}, properties),
    ...cases,
    ...(message === undefined ? [] : [createXmlElement('testcase', runCase, [createXmlElement('error', { message })])]),
    ...buildOutput([
      ...report.diagnoses.map((d) => `diagnosis: ${listDiagnosisDetails(d).join('\n')}`),
      ...listCaveats(report.caveats ?? {}).flatMap(({ heading, texts }) =>
        texts.map((t) => `${heading.toLowerCase()}: ${t}`),
      ),
    ]),
  ]);
}

/**
 * Formats reports as JUnit XML, with one suite per attempt and one case per check. Inconclusive checks are errors;
 * blocked checks and measurements are skipped. A failed check that passed in another run is labelled flaky.
 */
export function formatJunit(reports: readonly Report[]): string {
  const suites = listGroups(reports, ({ lab }) => lab).flatMap((runs) =>
    runs.flatMap(listAttempts).map((report) => buildTestSuite(report, runs)),
  );
  const totals = computeTotals(reports.flatMap(listAttempts));
  return `<?xml version="1.0" encoding="UTF-8"?>\n${serializeXml(createXmlElement('testsuites', totals, suites))}`;
}
