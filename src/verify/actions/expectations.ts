import { ok } from '../../core/errors/result.ts';
import { findRoutingDomain, getNode, getRealServerName } from '../../core/model/lookup.ts';
import { getRealServers, isVirtualService, type Service } from '../../core/model/service.ts';
import type { DocumentedOutput, Expectation, RequestSources, RunCommand } from '../../core/model/step.ts';
import { diffOutputLines, normalizeOutputLines } from '../../core/text/output-diff.ts';
import { matchWithTimeout } from '../../core/text/patterns.ts';
import { userShellCommand } from '../../core/util/shell.ts';
import { schedulesBySource } from '../analysis/client-addresses.ts';
import { isBatchSuccessful, type RequestBatch } from '../analysis/requests.ts';
import { getServerWeights } from '../analysis/tables.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Action } from './action.ts';
import { sendBatch, withExtraClientAddresses } from './requests.ts';

const REQUESTS_PER_DIRECTOR = 6;
/** Below TCP's 1 s initial retransmission, so a request either succeeds first time or is lost. */
const REQUEST_TIMEOUT_MS = 800;
/** Even a random scheduler gives a server one of its seven due requests with a probability of 99.9 %. */
const DUE_REQUESTS = 7;
const MAX_REQUESTS = 3000;
const MAX_ROTATION_MS = 10_000;
const MAX_OUTPUT_CHARS = 200;

/** Polls at an expectation's interval, and more often near its deadline, so that the interval cannot make it late. */
export function createPollAction<T>(
  key: string,
  { intervalMs, timeoutMs, durationMs }: Expectation,
  poll: Action<T>['run'],
): Action<T> {
  const run = async (testbed: Testbed) => {
    const { recording, clock, signal } = testbed;
    const previous = recording.results(action).at(-1);
    if (!previous) return poll(testbed);
    const remainingMs = timeoutMs - (recording.nowUs - recording.stageStartUs) / 1000;
    const dueMs = intervalMs - (recording.nowUs - previous.endUs) / 1000;
    const delayMs = Math.min(dueMs, durationMs || dueMs, remainingMs > 0 ? remainingMs / 2 : durationMs);
    await clock.sleep(Math.max(0, delayMs), signal);
    return poll(testbed);
  };
  const action: Action<T> = { name: `expectation ${key}`, repeatMs: 0, run };
  return action;
}

export interface ServiceSample {
  readonly batches: readonly RequestBatch[];
  /** Real servers whose share is too small for `MAX_REQUESTS` to reach them. */
  readonly untested: readonly string[];
}

/** Sends requests until one fails, or every real server has responded or has been passed over by the scheduler. */
export async function sampleService(
  testbed: Testbed,
  service: Service,
  from: RequestSources | undefined,
): Promise<ServiceSample> {
  const paths = findRoutingDomain(testbed.lab, service.name)?.members.length ?? 1;
  const options = { timeoutMs: REQUEST_TIMEOUT_MS, onePort: from === 'one-port' };
  const send = (count: number) =>
    typeof from === 'number'
      ? withExtraClientAddresses(testbed, service, from, (sources) =>
          sendBatch(testbed, service, { ...options, count, sources }),
        )
      : sendBatch(testbed, service, { ...options, count });
  const batches = [await send(typeof from === 'number' ? from : REQUESTS_PER_DIRECTOR * paths)];
  const directors = batches.flatMap((batch) => batch.directors.map((name) => getNode(testbed.lab, name)));
  const isBalanced = isVirtualService(service) && !schedulesBySource(service) && (!options.onePort || service.ops);
  while (isBalanced && batches.every(isBatchSuccessful)) {
    const responders = batches.flatMap((batch) => batch.requests.map((r) => r.server));
    const getWeight = (name: string) =>
      Math.max(0, ...getServerWeights(testbed.recording, service, name, directors).map((w) => Number(w.weight) || 0));
    const servers = service.realServers.map(getRealServerName).map((name) => ({ name, weight: getWeight(name) }));
    const total = servers.reduce((sum, { weight }) => sum + weight, 0);
    const needsMore = (weight: number) => weight > 0 && responders.length * weight < DUE_REQUESTS * total;
    const untested = servers.filter((s) => needsMore(s.weight) && !responders.includes(s.name)).map(({ name }) => name);
    if (untested.length === 0 || responders.length >= MAX_REQUESTS) return { batches, untested };
    batches.push(await send(responders.length));
  }
  return { batches, untested: [] };
}

/** Sends requests until one gets a response, or the scheduler has had time to try every real server. */
export async function sampleUnreachableService(testbed: Testbed, service: Service): Promise<ServiceSample> {
  const weights = getRealServers(service).flatMap(({ weight }) => (weight > 0 ? weight : []));
  const rotation = weights.reduce((sum, weight) => sum + weight, 0) / Math.min(...weights);
  const deadlineUs = testbed.recording.nowUs + 1000 * MAX_ROTATION_MS;
  const batches: RequestBatch[] = [];
  for (;;) {
    batches.push(await sendBatch(testbed, service, { timeoutMs: REQUEST_TIMEOUT_MS, count: REQUESTS_PER_DIRECTOR }));
    const requests = batches.flatMap((batch) => batch.requests);
    if (requests.length >= rotation || requests.some((r) => r.ok) || testbed.recording.nowUs > deadlineUs)
      return { batches, untested: [] };
  }
}

/** The output itself may be huge or contain secrets, so it is compared here and saved only as redacted evidence. */
export interface CommandSample {
  readonly code: number;
  readonly matches: boolean;
  readonly summary: string;
  readonly evidence: readonly string[];
  /** Why the output could not be compared. */
  readonly error?: string;
}

export async function sampleCommand(
  testbed: Testbed,
  command: RunCommand | DocumentedOutput,
  key: string,
): Promise<CommandSample> {
  const { code, stdout, stderr } = await testbed.tryRun(command.node, userShellCommand(command.command));
  const output = `${stdout}${stderr}`;
  const steps = testbed.recording.entries('step');
  // The steps of earlier parts count too, because all parts share the report folder.
  const file = `${(steps[0]?.step ?? 0) + steps.length}-${key}`;
  const evidence = [testbed.evidence.write(`${file}.txt`, output)];
  // Redact before shortening, which could cut a secret in two.
  const redact = (text: string) => testbed.evidence.redactor.redact(text);
  if ('lines' in command) {
    const { matches } = diffOutputLines(command.lines, normalizeOutputLines(stdout));
    const { summary, diff } = diffOutputLines(command.lines.map(redact), normalizeOutputLines(redact(stdout)));
    return { code, matches, summary, evidence: [...evidence, testbed.evidence.write(`${file}.diff`, diff)] };
  }
  const oneLine = redact(output).trim().replaceAll('\n', ' / ');
  const summary = oneLine.length > MAX_OUTPUT_CHARS ? `${oneLine.slice(0, MAX_OUTPUT_CHARS)}...` : oneLine;
  const match = command.outputPattern === undefined ? ok(true) : matchWithTimeout(command.outputPattern, output);
  return { code, summary, evidence, ...(match.ok ? { matches: match.value } : { matches: false, error: match.error }) };
}
