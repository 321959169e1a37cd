// The steps of a test's result: a line for each service, and a table of the faults.

import type { CheckResult, Outcome } from '../../core/events.ts';
import { CHECKS } from '../../core/model/checks.ts';
import { isServerHazard } from '../../core/model/hazard.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { getAnyService, listServices } from '../../core/model/lookup.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import type { BlackBoxService } from '../../core/model/service.ts';
import { isVirtualService, listServerNodes, type Service, type VirtualService } from '../../core/model/service.ts';
import { getRepresentative, listAlikeServices } from '../../core/model/service-classes.ts';
import { type FaultStep, listStepFaults, type Step } from '../../core/model/step.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatColumns, formatFirstItems, formatList, pluralize, wrapLine } from '../../core/text/format.ts';
import { groupBy, listGroups } from '../../core/util/lists.ts';
import { schedulesBySource } from '../../verify/analysis/client-addresses.ts';
import type { Report } from '../../verify/results/history.ts';
import { findOutcome } from '../../verify/results/table.ts';
import { listFailingServices } from '../../verify/scenario/failing-services.ts';
import { getStepHandler } from '../../verify/steps/plan.ts';
import {
  createTranslator,
  describeActivity,
  describeFaults,
  isUnrelatedToTraffic,
} from '../../verify/steps/step-names.ts';
import { describeService } from './cluster.ts';
import {
  type BiasTest,
  describeLongestOutage,
  describeNewConnections,
  describeOpenConnections,
  describeTakeover,
  hasFewLosses,
  listLastingVictims,
} from './impact.ts';
import { describeRebootLoss, findRebootResult } from './reboots.ts';

const MARKS: Readonly<Record<Outcome, string>> = { passed: '✓', warning: '!', failed: '✗', inconclusive: '?' };

const WORST_FIRST: readonly Outcome[] = ['failed', 'inconclusive', 'warning', 'passed'];
/** Leaves room for the other two columns. */
const MAX_WHEN_COLUMNS = 46;
const MAX_NAMED_SERVICES = 3;

/** One step that has an outcome, or several that share a row of the table. */
export interface StepResult {
  readonly title: string;
  readonly steps: readonly Step[];
  readonly results: readonly CheckResult[];
  readonly outcome: Outcome;
  /** Set if the fault harms only the clients of one server, of which the lab's client may be one. */
  readonly sparesOtherClients?: boolean;
  /** The names of the services without which the fault was tested. */
  readonly omittedServices?: readonly string[];
  /** Set if the fault has failed only checks that had failed before any fault. */
  readonly repeatsFailures?: boolean;
}

/** Returns whether a result stands for a service that its fault step has left out. */
function isOmission(lab: Lab, { id, subject }: CheckResult): boolean {
  return id === 'fault.ready' && subject !== lab.lab;
}

/** Returns whether a problem that the lab had before has kept a step from injecting its fault. */
function isFaultBlocked(results: readonly CheckResult[]): boolean {
  const isInjected = results.some(({ id, verdict }) => id === 'fault.effect' && verdict !== 'blocked');
  return !isInjected && results.some(({ id, verdict }) => id === 'fault.ready' && verdict === 'blocked');
}

/** Returns the row of a fault step that has left services out. Their failures before the fault are not its effect. */
function toPartialRow(lab: Lab, row: Omit<StepResult, 'outcome'>, isUnfinished: boolean): StepResult | [] {
  const omittedServices = row.results.filter((result) => isOmission(lab, result)).map(({ subject }) => subject);
  const results = row.results.slice(row.results.findLastIndex((result) => isOmission(lab, result)) + 1);
  const outcome = findOutcome(results, isUnfinished);
  if (!outcome) return [];
  const hasRequests = results.some(({ fault }) => fault);
  return { ...row, results, omittedServices, outcome: outcome === 'passed' && !hasRequests ? 'inconclusive' : outcome };
}

/** Returns the results that say whether the service or instance of a step works. */
function selectTrafficResults(lab: Lab, report: Report, results: readonly CheckResult[]): readonly CheckResult[] {
  const hasResponded = results.some(({ id, verdict }) => id === 'service.responds' && verdict === 'passed');
  const unresponsive = listFailingServices(lab, report.results);
  // This check watches all services. One that never responds has a row of its own.
  const concernsOtherService = ({ id, verdict, about }: CheckResult) =>
    id === 'service.available' &&
    (verdict === 'blocked' || about?.services?.every((name) => unresponsive.includes(name)));
  // What is wrong with the files has a message of its own.
  const own = results.filter(({ id }) => CHECKS[id].kind !== 'files');
  return hasResponded ? own.filter((result) => !concernsOtherService(result)) : own;
}

/** Makes a fault inconclusive if it has failed only checks that failed without it. Those may hide its effect, so it cannot pass. */
function discountEarlierFailures(row: StepResult, earlier: readonly CheckResult[]): StepResult {
  if (!isFault(row) || row.outcome !== 'failed') return row;
  const listSubjects = ({ subject, unpassedServices = [subject] }: CheckResult) => unpassedServices;
  const hasFailed = (id: string, subject: string) =>
    earlier.some((other) => other.verdict === 'failed' && other.id === id && listSubjects(other).includes(subject));
  const isRepeated = (result: CheckResult) => listSubjects(result).every((subject) => hasFailed(result.id, subject));
  const failures = row.results.filter(({ verdict }) => verdict === 'failed');
  return failures.every(isRepeated) ? { ...row, outcome: 'inconclusive', repeatsFailures: true } : row;
}

/** Lists the steps that have an outcome, in the order in which they ran. Steps with the same title share one. */
export function listStepResults(lab: Lab, report: Report): readonly StepResult[] {
  const rows = groupResultsBySteps(lab, report);
  const firstFaultIndex = rows.findIndex(isFault);
  const earlier = rows.slice(0, firstFaultIndex).flatMap(({ results }) => results);
  return rows.map((row) => discountEarlierFailures(row, earlier));
}

/** Returns the steps of the scenario by the `step` of their results. */
export function groupStepsByTitle(lab: Lab) {
  const { redact } = collectLabSecrets(lab);
  return groupBy(lab.scenario, (step) => redact(getStepHandler(step).title(lab, step)));
}

function groupResultsBySteps(lab: Lab, report: Report): readonly StepResult[] {
  const stepsByTitle = groupStepsByTitle(lab);
  const hasEndedEarly = report.interrupted || report.error !== undefined;
  const unfinishedTitle = hasEndedEarly ? report.results.at(-1)?.step : undefined;
  return [...groupBy(report.results, ({ step }) => step)].flatMap(([title, results]) => {
    const steps = stepsByTitle.get(title) ?? [];
    const isUnfinished = title === unfinishedTitle;
    if (isFaultBlocked(results)) return [];
    if (results.some((result) => isOmission(lab, result)))
      return toPartialRow(lab, { title, steps, results }, isUnfinished);
    const isAboutTraffic = ['contract', 'alike-services', 'vrrp'].includes(steps[0]?.kind ?? '');
    const own = isAboutTraffic ? selectTrafficResults(lab, report, results) : results;
    const ownOutcome = own.length > 0 ? findOutcome(own, isUnfinished) : undefined;
    if (ownOutcome) return { title, steps, results: own, outcome: ownOutcome };
    const outcome = findOutcome(results, isUnfinished);
    return outcome ? { title, steps, results, outcome } : [];
  });
}

export function isFault({ steps }: StepResult): boolean {
  return steps[0]?.kind === 'fault' || steps[0]?.kind === 'server-event';
}

/** Among the rows with the same outcome, the lowest rank is shown first. */
const HARM_RANKS = { preferred: 0, lastingOutage: 1, outage: 2, expectedOutage: 3, harmless: 4 } as const;

function rankHarm({ steps: [step], results }: StepResult): number {
  if (findRebootResult(results)?.metrics?.['lost']) return HARM_RANKS.preferred;
  // A service is expected to fail without servers.
  if (step?.kind === 'fault' && step.hazard === 'all servers down') return HARM_RANKS.expectedOutage;
  if (listLastingVictims(results).length > 0) return HARM_RANKS.lastingOutage;
  return describeLongestOutage(results) === undefined ? HARM_RANKS.harmless : HARM_RANKS.outage;
}

/** Keeps the `maxCount` rows that matter most, in their order. `preferred` come first among those with their outcome. */
function selectRows(rows: readonly StepResult[], maxCount: number, preferred: readonly StepResult[] = []) {
  // Warnings must not crowd out the failover, which is the figure that most users have come for.
  const failover = rows.find(({ steps: [step] }) => step?.kind === 'fault' && step.hazard === 'lost director');
  const getRank = (row: StepResult) =>
    WORST_FIRST.indexOf(row === failover && row.outcome === 'passed' ? 'warning' : row.outcome);
  const getHarmRank = (row: StepResult) =>
    row === failover || preferred.includes(row) ? HARM_RANKS.preferred : rankHarm(row);
  const ranked = rows.toSorted((a, b) => getRank(a) - getRank(b) || getHarmRank(a) - getHarmRank(b));
  const omitted = ranked.slice(maxCount);
  return { shown: rows.filter((row) => !omitted.includes(row)), omitted };
}

/** Returns a text such as `5 other faults: 1 with a warning, 4 passed`. */
function countRows(omitted: readonly StepResult[], noun: string): string {
  const count = (rows: readonly StepResult[]) => rows.flatMap(({ steps }) => steps).length;
  const groups = [...groupBy(omitted, ({ outcome }) => outcome)];
  const total = pluralize(count(omitted), noun);
  const [only] = groups.length === 1 ? groups.map(([outcome]) => outcome) : [];
  if (only === 'passed' || only === 'failed') return `${MARKS[only]} ${total} ${only}`;
  const counts = groups.map(
    ([outcome, rows]) => `${count(rows)} ${outcome === 'warning' ? 'with a warning' : outcome}`,
  );
  return `  ${total}: ${counts.join(', ')}`;
}

/** Every step watches all services. Returns the other services that lost requests, unless more than that has failed. */
function listOtherFailingServices(results: readonly CheckResult[], { name }: Service): readonly string[] {
  const failures = results.filter(({ verdict }) => verdict === 'failed');
  const others = failures.flatMap(({ id, about }) =>
    id === 'service.available' && about?.service && about.service !== name ? about.service : [],
  );
  return others.length === failures.length ? [...new Set(others)] : [];
}

/** Names the first check that has failed, as in `the check "Each LIP resolves to its own director"`. */
function nameFailedCheck(results: readonly CheckResult[]): string {
  const failure = results.find(({ verdict }) => verdict === 'failed');
  return failure ? `the check "${CHECKS[failure.id].summary}"` : 'a check';
}

export function describeContract({ results, outcome }: StepResult, service: Service): string {
  const responses = results.filter(({ id }) => id === 'service.responds');
  const failure = responses.find(({ verdict }) => verdict === 'failed');
  if (failure) return 'requests fail';
  if (results.some(({ id, verdict }) => CHECKS[id].kind === 'ftp' && verdict === 'failed'))
    return 'file transfers fail';
  const responds = responses.length > 0 && responses.every(({ verdict }) => verdict === 'passed');
  const activity = describeActivity(service);
  const others = listOtherFailingServices(results, service);
  if (responds && others.length > 0) return `${activity}, but requests to ${formatList(others)} fail`;
  if (outcome === 'failed')
    return responds ? `${activity}, but fails ${nameFailedCheck(results)}` : 'is not ready for traffic';
  if (outcome === 'inconclusive') return responds ? `${activity}, but was not fully tested` : 'could not be tested';
  return activity;
}

/** Counts the alike services that work, and shows the first that has a problem. */
export function summarizeAlikeServices(lab: Lab, row: StepResult) {
  const services = listAlikeServices(lab);
  const unpassed = new Set(row.results.flatMap(({ unpassedServices = [] }) => unpassedServices));
  const worstName = row.results.find(({ verdict }) => verdict === row.outcome && unpassed.size > 0)?.service;
  const worst = services.find(({ name }) => name === worstName);
  const heading = `${pluralize(services.length, 'other service')} with the same settings`;
  const activity = services.every(isVirtualService) ? 'forward traffic' : 'respond';
  const toFinding = (text: string, outcome = row.outcome) => ({ outcome, text });
  if (row.outcome === 'passed') return { heading, findings: [toFinding(`all ${activity}`)] };
  if (!worst) {
    const problem = row.outcome === 'inconclusive' ? 'were not fully tested' : `fail ${nameFailedCheck(row.results)}`;
    return { heading, findings: [toFinding(problem)] };
  }
  const workingCount = services.length - unpassed.size;
  const results = row.results.map((result) =>
    result.unpassedServices?.includes(worst.name) === false ? { ...result, verdict: 'passed' as const } : result,
  );
  const findings = [
    toFinding(describeContract({ ...row, results }, worst)),
    ...(unpassed.size > 1 ? [toFinding(`${pluralize(unpassed.size - 1, 'other service')} did not pass either`)] : []),
    ...(workingCount > 0 ? [toFinding(`${pluralize(workingCount, 'other service')} passed`, 'passed')] : []),
  ];
  return { heading: describeService(lab, worst), findings };
}

export function findMeasurement({ results }: StepResult): string | undefined {
  return results.find(({ series, verdict }) => series || verdict === 'measured')?.value;
}

function formatStep(lab: Lab, row: StepResult): readonly string[] {
  const [step] = row.steps;
  const mark = MARKS[row.outcome];
  if (step?.kind === 'contract') {
    const service = getAnyService(lab, step.service);
    return [describeService(lab, service), `  ${mark} ${describeContract(row, service)}`];
  }
  if (step?.kind === 'alike-services') {
    const { heading, findings } = summarizeAlikeServices(lab, row);
    return [heading, ...findings.map(({ outcome, text }) => `  ${MARKS[outcome]} ${text}`)];
  }
  const measurement = findMeasurement(row);
  return [`  ${mark} ${row.title}${measurement ? `: ${measurement}` : ''}`];
}

function listVips(lab: Lab, rows: readonly StepResult[]): readonly string[] {
  const steps = rows.flatMap((row) => row.steps);
  return [...new Set(steps.flatMap((step) => (step.kind === 'contract' ? getAnyService(lab, step.service).vip : [])))];
}

/** Formats up to `maxCount` steps other than faults, and counts the rest. The services that have failed in `faults` are kept. */
export function formatSteps(
  lab: Lab,
  rows: readonly StepResult[],
  faults: readonly StepResult[],
  maxCount: number,
): readonly string[] {
  const failures = faults.flatMap(({ results }) => results).filter(({ verdict }) => verdict === 'failed');
  const harmed = rows.filter(
    ({ steps: [step] }) => step?.kind === 'contract' && failures.some(({ service }) => service === step.service),
  );
  const { shown, omitted } = selectRows(rows, maxCount, harmed);
  const lines = shown.flatMap((row) => formatStep(lab, row));
  const noun = omitted.every(({ steps }) => steps[0]?.kind === 'contract') ? 'other service' : 'other step';
  const shownVips = listVips(lab, shown);
  const otherVips = listVips(lab, omitted).filter((vip) => !shownVips.includes(vip));
  const scope = otherVips.length > 0 ? `, including ${formatFirstItems(otherVips, MAX_NAMED_SERVICES)}` : '';
  if (omitted.length > 0) lines.push(`  ${countRows(omitted, noun)}${scope}`);
  return lines.map(createTranslator(lab));
}

function joinRows(rows: readonly [StepResult, ...StepResult[]], title: string): StepResult {
  const steps = rows.flatMap((row) => row.steps);
  const results = rows.flatMap((row) => row.results);
  return { ...rows[0], title, steps, results };
}

/** Returns whether a step fails one server, and each of its services has others that keep their own clients. */
function sparesOtherClients(lab: Lab, step: FaultStep, outcome: Outcome): boolean {
  if (!step.targetsServers || step.simultaneousFaults || outcome === 'failed') return false;
  const [{ node }] = step.faults;
  const services = lab.services.filter(({ realServers }) => realServers.some((server) => server.node === node));
  const hasOtherServer = (service: VirtualService) =>
    service.quorum === undefined && getSchedulableServers(service).some((server) => server.node !== node);
  const proxied = (lab.blackBoxServices ?? []).filter(({ backends = [] }) => backends.includes(node));
  const isServer = services.length + proxied.length > 0;
  return isServer && services.every(hasOtherServer) && proxied.every(({ backends = [] }) => backends.length > 1);
}

/** A scheduler may well send every request to a dead server: one that refuses them has the fewest connections. */
function createBiasTest(lab: Lab, { sparesOtherClients }: StepResult): BiasTest {
  // The probe sends no cookie, so only its address can tie it to a server.
  const isTied = (service: VirtualService | BlackBoxService) =>
    isVirtualService(service) ? schedulesBySource(service) : service.affinity && service.affinity.kind !== 'cookie';
  const tiedNames = [...lab.services, ...(lab.blackBoxServices ?? [])].filter(isTied).map(({ name }) => name);
  return (result) => sparesOtherClients === true && (hasFewLosses(result) || tiedNames.includes(result.service ?? ''));
}

/** Returns a row without its requests and connections, if its fault has not hit the server that answers them. */
function omitUnrelatedTraffic(lab: Lab, row: StepResult, step: FaultStep): StepResult {
  if (!step.faults.every((fault) => isUnrelatedToTraffic(lab, fault))) return row;
  return { ...row, results: row.results.filter(({ id, fault }) => !fault && id !== 'fault.connections') };
}

/** Returns whether a fault has found nothing in a lab that has nothing to request, not even a takeover. Its row would claim that clients are safe. */
function isWithoutTraffic(lab: Lab, { results, outcome }: StepResult): boolean {
  const hasTraffic = listServices(lab).length + lab.snat.length > 0 || results.some(({ id }) => id === 'run');
  return !hasTraffic && !describeTakeover(results) && (outcome === 'passed' || outcome === 'inconclusive');
}

/** Such rows are known in advance, and only show that the director comes back. */
function isLoneDirectorOutage({ results, outcome }: StepResult): boolean {
  const warnings = results.filter(({ verdict }) => verdict === 'warning');
  return outcome === 'warning' && warnings.every(({ warning }) => warning === 'single-director');
}

/**
 * Returns the rows of the table of faults, whose titles complete "When ...". Servers share a row if they suffer the same fault,
 * and the faults of a program share one if they have the same effect.
 */
export function listFaultRows(lab: Lab, stepResults: readonly StepResult[]): readonly StepResult[] {
  const translate = createTranslator(lab);
  const faults = stepResults.flatMap((stepResult) => {
    const [step] = stepResult.steps;
    if (step?.kind === 'server-event')
      return { ...stepResult, subject: '', predicate: stepResult.title, key: stepResult.title };
    if (step?.kind !== 'fault' || isWithoutTraffic(lab, stepResult)) return [];
    if (isLoneDirectorOutage(stepResult))
      return {
        ...stepResult,
        subject: step.faults[0].node,
        predicate: 'fails, and has no backup',
        key: 'lone director',
      };
    const row = {
      ...omitUnrelatedTraffic(lab, stepResult, step),
      sparesOtherClients: sparesOtherClients(lab, step, stepResult.outcome),
    };
    const { subject, predicate } = describeFaults(lab, step);
    const isOfServer = step.hazard !== undefined && isServerHazard(step.hazard);
    const losses = describeNewConnections(row.results, createBiasTest(lab, row));
    const open = describeOpenConnections(lab, row.results, row.sparesOtherClients);
    // A row has the worst figures of its servers, but must not make one look like the last, or an outage like a lasting one.
    const severity = losses[0]?.match(/^all\b|until repaired/g) ?? [];
    const serverEffect = [...severity, open.startsWith('all'), row.sparesOtherClients];
    const likeness = isOfServer ? [predicate, ...serverEffect] : [subject, ...losses, open];
    const isShared = step.hazard !== undefined && (isOfServer || step.faults[0].program !== undefined);
    const key = isShared && subject !== '' ? [row.outcome, ...likeness].join() : row.title;
    const words = { subject: translate(subject), predicate: translate(predicate) };
    return { ...row, ...words, key };
  });
  return listGroups(faults, ({ key }) => key).map((alike) => {
    const subjects = [...new Set(alike.map(({ subject }) => subject))];
    const predicates = [...new Set(alike.map(({ predicate }) => predicate))];
    const subject = subjects.length > 2 ? `one of ${subjects.length} servers` : formatList(subjects, 'or');
    return joinRows(alike, `${subject} ${formatList(predicates, 'or')}`.trim());
  });
}

/** Says which ports a row's lasting outage is about, if it spares all others. Its reader would assume every service. */
function describeScope(lab: Lab, { steps, results }: StepResult): readonly string[] {
  const victims = listLastingVictims(results);
  // An alike service is not probed. It shares the directors of its representative, but may have servers of its own.
  const serverFaults = steps.flatMap((step) =>
    step.kind === 'fault' && step.targetsServers ? listStepFaults(step) : [],
  );
  const hasFailed = (server: string) => serverFaults.some(({ node }) => node === server);
  const describeLoss = (service: Service) => {
    const servers = listServerNodes(service);
    return [servers.some(hasFailed), servers.every(hasFailed)].join();
  };
  const isHarmed = (service: Service) => {
    const name = getRepresentative(lab, service.name);
    if (victims.includes(service.name)) return true;
    return victims.includes(name) && describeLoss(service) === describeLoss(getAnyService(lab, name));
  };
  const harmed = listServices(lab).filter(isHarmed);
  const spared = listServices(lab).filter((service) => !isHarmed(service));
  if (harmed.length === 0 || spared.length === 0) return [];
  const ports = [...new Set(harmed.map(({ port }) => port))];
  const isByPort = ports.length === 1 && !spared.some(({ port }) => ports.includes(port));
  if (!isByPort) return [`(${pluralize(harmed.length, 'service')})`];
  return [`(port ${ports.join()})`];
}

/** Says for how long a proxy has used the old address of a server. Whether clients notice that depends on the other servers. */
function describeMove({ steps: [step], results }: StepResult): readonly string[] | undefined {
  const isMove = step?.kind === 'server-event' && step.hazard === 'moved server';
  const value = isMove ? results.find(({ fault }) => fault)?.value : undefined;
  return value === undefined ? undefined : [value];
}

/** Says which new connections fail, in one or more lines, and what happens to the open ones. */
export function describeFaultEffect(lab: Lab, row: StepResult) {
  const { results } = row;
  const reboot = findRebootResult(results);
  if (reboot) return { losses: [describeRebootLoss(reboot)], open: '' };
  const [loss = '', ...onReturn] = describeMove(row) ?? describeNewConnections(results, createBiasTest(lab, row));
  const losses = [[loss, ...describeScope(lab, row)].join(' '), ...onReturn];
  return { losses, open: describeOpenConnections(lab, results, row.sparesOtherClients) };
}

/** Returns the cells of one row, which takes a further line for a long title or an outage on return. */
function listCells(lab: Lab, row: StepResult): readonly (readonly string[])[] {
  const when = wrapLine(`  ${MARKS[row.outcome]} ${row.title}`, MAX_WHEN_COLUMNS, 6).split('\n');
  const { losses, open } = describeFaultEffect(lab, row);
  const columns = [when, losses, [open]];
  const lineCount = Math.max(...columns.map((lines) => lines.length));
  return Array.from({ length: lineCount }, (_, i) => columns.map((lines) => lines[i] ?? ''));
}

/** Formats up to `maxCount` rows as a table, and counts the rest. */
export function formatFaults(lab: Lab, rows: readonly StepResult[], maxCount: number): readonly string[] {
  const { shown, omitted } = selectRows(rows, maxCount);
  const cells = shown.flatMap((row) => listCells(lab, row));
  const hasOpenConnections = cells.some(([, , open]) => open !== '');
  const header = ['    When', 'New connections fail', hasOpenConnections ? 'Open connections' : ''];
  const table = shown.length > 0 ? formatColumns([header, ...cells]).split('\n') : [];
  if (omitted.length === 0) return table;

  const count = countRows(omitted, shown.length > 0 ? 'other fault' : 'fault');
  const hasPassed = omitted.every(({ outcome }) => outcome === 'passed');
  const longest = hasPassed && describeLongestOutage(omitted.flatMap(({ results }) => results));
  return [...table, `  ${count}${longest ? `, with outages of up to ${longest}` : ''}`];
}

/** Names the services that the table of faults is not about, if any. */
export function describeOmittedServices(lab: Lab, stepResults: readonly StepResult[]): string | undefined {
  const names = stepResults.flatMap(({ omittedServices = [] }) => omittedServices);
  const omitted = listServices(lab).filter(({ name }) => names.includes(name));
  if (omitted.length === 0) return undefined;
  const endpoints = [...new Set(omitted.map(({ vip, port }) => formatEndpoint(vip, port)))];
  // Another service may have the same port, with another protocol or host name.
  const isAmbiguous = listServices(lab).some(
    ({ name, vip, port }) => !names.includes(name) && endpoints.includes(formatEndpoint(vip, port)),
  );
  const labels = isAmbiguous ? omitted.map(({ name }) => name).map(createTranslator(lab)) : endpoints;
  const subject = labels.length > MAX_NAMED_SERVICES ? pluralize(omitted.length, 'service') : formatList(labels);
  return `The faults were tested without ${subject}, which did not work before them.`;
}

/** Names the services that the table of a large cluster has measured, unless the lines above it show that. */
export function describeRepresentatives(lab: Lab, stepResults: readonly StepResult[]): string | undefined {
  const alikeCount = listAlikeServices(lab).length;
  const measured = listServices(lab).filter(({ name }) => getRepresentative(lab, name) === name);
  if (alikeCount === 0 || measured.length < 2 || !stepResults.some(isFault)) return undefined;
  const endpoints = [...new Set(measured.map(({ vip, port }) => formatEndpoint(vip, port)))];
  return `Measured with ${formatFirstItems(endpoints, MAX_NAMED_SERVICES)}, in place of ${alikeCount} more with the same settings.`;
}

/** Says why faults are inconclusive that have failed a check, if any are. */
export function describeRepeatedFailures(stepResults: readonly StepResult[]): string | undefined {
  if (!stepResults.some(({ repeatsFailures }) => repeatsFailures)) return undefined;
  return 'Some checks failed before any fault. A fault that fails only those is inconclusive (?).';
}

/** Says which part of the scenario has no outcome, if any. */
export function describeUntestedSteps(
  lab: Lab,
  { results }: Report,
  stepResults: readonly StepResult[],
): string | undefined {
  const tested = stepResults.flatMap(({ steps }) => steps);
  const untested = lab.scenario.filter((step) => !tested.includes(step));
  if (untested.length === 0) return undefined;
  const responses = results.filter(({ id, verdict }) => id === 'service.responds' && verdict !== 'blocked');
  const isDown = responses.length > 0 && responses.every(({ verdict }) => verdict === 'failed');
  const reason = isDown ? ', because requests already fail' : '';
  if (stepResults.length === 0 && responses.length === 0) return 'Nothing was tested.';
  const areFaults = untested.every(({ kind }) => ['fault', 'server-event', 'idle-timeouts'].includes(kind));
  if (areFaults && untested.some(({ kind }) => kind === 'fault') && !stepResults.some(isFault))
    return `No faults were tested${reason}.`;
  const verb = untested.length === 1 ? 'was' : 'were';
  return `${untested.length} of ${pluralize(lab.scenario.length, 'step')} ${verb} not tested.`;
}
