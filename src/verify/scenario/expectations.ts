import { setTimeout as delay } from 'node:timers/promises';
import { ok, unreachable } from '../../core/errors/result.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getRealServerName, getService } from '../../core/model/lookup.ts';
import { parseRealServerKey } from '../../core/model/real-server-key.ts';
import type { DocumentedOutput, Expectation, RequestSources, RunCommand } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { diffOutputLines, normalizeOutputLines } from '../../core/text/output-diff.ts';
import { matchWithTimeout } from '../../core/text/safe-regex.ts';
import { userShellCommand } from '../../core/util/shell.ts';
import { createMastersObserver, diagnoseElection, getVrrpMemberNames } from '../checks/adverts.ts';
import type { CheckSpec } from '../checks/check.ts';
import { withExtraClientAddresses } from '../checks/client-addresses.ts';
import { getHealthCheckingDirectors } from '../checks/health.ts';
import type { Observation } from '../checks/observation.ts';
import { formatTally } from '../checks/request-path.ts';
import type { RequestResult } from '../checks/requests.ts';
import { readServerWeights } from '../checks/table.ts';
import type { Testbed } from '../checks/testbed.ts';
import { sendRequests } from '../checks/traffic.ts';

/** Number of connections per poll. */
const REQUEST_COUNT = 6;
const REQUEST_TIMEOUT_MS = 800; // below TCP's 1 s initial retransmission, so a request either succeeds first time or is lost
const MAX_OUTPUT_CHARS = 200;

/** Describes an expectation, without its timeout and duration. */
export function describeExpectation(lab: Lab, expectation: Expectation): string {
  switch (expectation.kind) {
    case 'master':
      return `${expectation.nodes.join(' and ')} ${expectation.nodes.length > 1 ? 'are masters' : 'is master'} of ${getInstanceNames(lab, expectation).join(' and ')}`;
    case 'responds':
      return `${expectation.service} responds${describeRequestSources(lab, expectation)}${expectation.by.length > 0 ? `, served only by ${expectation.by.join(' and ')}` : ''}`;
    case 'unreachable':
      return `${expectation.service} does not respond`;
    case 'weight':
      return expectation.weight === 'none'
        ? `${expectation.node} is not in the table of ${expectation.service}`
        : `${expectation.node} has weight ${expectation.weight} in ${expectation.service}`;
    case 'run':
      return expectation.run.title;
    case 'output':
      return `the output of \`${expectation.documentedOutput.command}\` on ${expectation.documentedOutput.node} matches ${expectation.documentedOutput.file}`;
    default:
      return unreachable(expectation);
  }
}

/** Describes the request sources, or returns an empty string for the default client. */
function describeRequestSources(lab: Lab, expectation: Expectation & { kind: 'responds' }): string {
  if (expectation.from === undefined) return '';
  if (expectation.from !== 'one-port') return ` to ${expectation.from} client addresses`;
  return ` to datagrams from one port${getRequestPlan(lab, expectation).singleServer ? ' using a single real server' : ''}`;
}

type ServiceExpectation = Expectation & { kind: 'responds' | 'unreachable' };

/**
 * Returns the sources and number of requests per poll, and whether a single real server must handle them. IPVS treats
 * all datagrams from one port as one connection unless one-packet scheduling is on.
 */
function getRequestPlan(
  lab: Lab,
  expectation: ServiceExpectation,
): { from: RequestSources | undefined; count: number; singleServer: boolean } {
  const from = expectation.kind === 'responds' ? expectation.from : undefined;
  return {
    from,
    count: typeof from === 'number' ? from : REQUEST_COUNT,
    singleServer: from === 'one-port' && !getService(lab, expectation.service).ops,
  };
}

async function sendPlannedRequests(
  testbed: Testbed,
  expectation: ServiceExpectation,
): Promise<readonly RequestResult[]> {
  const service = getService(testbed.lab, expectation.service);
  const { from, count } = getRequestPlan(testbed.lab, expectation);
  const options = { count, timeoutMs: REQUEST_TIMEOUT_MS, onePort: from === 'one-port' };
  if (typeof from !== 'number') return sendRequests(testbed, service, options);
  return withExtraClientAddresses(testbed, service, count, (sources) =>
    sendRequests(testbed, service, { ...options, sources }),
  );
}

function getInstanceNames(lab: Lab, expectation: Expectation & { kind: 'master' }): string[] {
  return lab.vrrp
    .map((v) => v.name)
    .filter((name) => expectation.instance === undefined || expectation.instance === name);
}

/**
 * Builds a check that polls until the expectation is met, then verifies that it stays met for the required duration.
 */
export function buildExpectationCheck(lab: Lab, expectation: Expectation, slug: string): CheckSpec {
  const { id, subject, expected, observe, diagnose } = createObserver(lab, expectation, slug);
  const timeoutText = expectation.timeoutMs > 0 ? ` within ${formatMs(expectation.timeoutMs)}` : '';
  const durationText = expectation.durationMs > 0 ? `, for ${formatMs(expectation.durationMs)}` : '';
  return {
    id,
    subject,
    expected: `${expected}${timeoutText}${durationText}`,
    timeoutMs: expectation.timeoutMs,
    intervalMs: expectation.intervalMs,
    reflectsCurrentState: expectation.timeoutMs > 0,
    ...(diagnose ? { diagnose } : {}),
    observe: async (testbed) => {
      const startMs = performance.now();
      let observation = await observe(testbed);
      if (!observation.ok) return observation;
      while (performance.now() - startMs < expectation.durationMs) {
        await delay(expectation.intervalMs, undefined, { signal: testbed.signal });
        observation = await observe(testbed);
        if (!observation.ok)
          return { ...observation, final: true, actual: `${observation.actual} (the expectation was met at first)` };
      }
      return observation;
    },
  };
}

interface ExpectationObserver extends Pick<CheckSpec, 'id' | 'subject' | 'expected' | 'diagnose'> {
  readonly observe: (testbed: Testbed) => Promise<Observation>;
}

function createObserver(lab: Lab, expectation: Expectation, slug: string): ExpectationObserver {
  const expected = describeExpectation(lab, expectation);
  switch (expectation.kind) {
    case 'master': {
      const instances = lab.vrrp.filter((v) => expectation.instance === undefined || v.name === expectation.instance);
      const observers = instances.map((v) => createMastersObserver(v, expectation.nodes));
      return {
        id: 'expect.master',
        subject: instances.map((v) => v.name).join(', '),
        expected,
        diagnose: (testbed) => diagnoseElection(testbed, [...new Set(instances.flatMap(getVrrpMemberNames))]),
        observe: async (testbed) => {
          const observations = await Promise.all(observers.map((observe) => observe(testbed)));
          return {
            ok: observations.every((s) => s.ok),
            actual: observations.map((s) => s.actual).join('; '),
            evidence: observations.flatMap((s) => s.evidence ?? []),
          };
        },
      };
    }
    case 'responds':
    case 'unreachable':
      return {
        id: `expect.${expectation.kind}`,
        subject: expectation.service,
        expected,
        observe: async (testbed) => {
          const requests = await sendPlannedRequests(testbed, expectation);
          const responders = requests.filter((r) => r.status === 200).map((r) => r.server);
          const hasUnexpectedServer =
            expectation.kind === 'responds' &&
            expectation.by.length > 0 &&
            responders.some((s) => !expectation.by.includes(s) && !expectation.by.includes(parseRealServerKey(s).node));
          const { count, singleServer } = getRequestPlan(lab, expectation);
          const failures = requests.filter((r) => r.status !== 200).map(describeFailedRequest);
          const serverTally = responders.length > 0 ? ` (${formatTally(responders)})` : '';
          const isMet =
            expectation.kind === 'unreachable'
              ? responders.length === 0
              : responders.length === count && !hasUnexpectedServer && !(singleServer && new Set(responders).size > 1);
          const summary = `${responders.length} of ${requests.length} requests succeeded${serverTally}${failures.length > 0 ? `, ${formatTally(failures)}` : ''}`;
          return {
            ok: isMet,
            actual: isMet ? summary : [summary, ...describeZeroWeightServers(lab, expectation)].join('; '),
          };
        },
      };
    case 'weight': {
      const service = getService(lab, expectation.service);
      return {
        id: 'expect.weight',
        subject: expectation.service,
        expected,
        observe: async (testbed) => {
          const weights = await readServerWeights(
            testbed,
            service,
            expectation.node,
            getHealthCheckingDirectors(testbed, service),
          );
          return {
            ok: weights.length > 0 && weights.every((w) => w.weight === expectation.weight),
            actual: weights.map((w) => `${w.director}: weight ${w.weight}`).join(', '),
          };
        },
      };
    }
    case 'run':
      return createCommandObserver(expectation.run, slug);
    case 'output':
      return createOutputObserver(expectation.documentedOutput, expected, slug);
    default:
      return unreachable(expectation);
  }
}

/** Points out real servers that are expected to respond but have weight 0. */
function describeZeroWeightServers(lab: Lab, expectation: ServiceExpectation): readonly string[] {
  if (expectation.kind === 'unreachable') return [];
  return getService(lab, expectation.service)
    .realServers.filter(
      (r) => r.weight === 0 && (expectation.by.includes(r.node) || expectation.by.includes(getRealServerName(r))),
    )
    .map(
      (r) =>
        `${getRealServerName(r)} has weight 0 in the lab file, so it gets no new connections even if it is the only server left`,
    );
}

function describeFailedRequest({ status, ms }: RequestResult): string {
  if (status > 0) return `status ${status}`;
  return ms < REQUEST_TIMEOUT_MS ? 'refused or reset' : `no response within ${formatMs(REQUEST_TIMEOUT_MS)}`;
}

/** Checks that a command's exit code and output are as expected. */
function createCommandObserver(run: RunCommand, slug: string): ExpectationObserver {
  const expected = [
    `exit code ${run.exitCode}`,
    ...(run.outputPattern === undefined ? [] : [`output that matches /${run.outputPattern}/`]),
  ];
  return {
    id: 'run',
    subject: run.node,
    expected: `\`${run.command}\` on ${run.node} returns ${expected.join(' and ')}`,
    observe: async (testbed) => {
      const { code, stdout, stderr } = await testbed.tryRun(run.node, userShellCommand(run.command));
      const output = `${stdout}${stderr}`;
      const file = testbed.evidence.write(`${slug}.txt`, output);
      // Redact before shortening, which could cut a secret in two.
      const oneLine = testbed.evidence.redactor.redact(output).trim().replaceAll('\n', ' / ');
      const outputMatch = run.outputPattern === undefined ? ok(true) : matchWithTimeout(run.outputPattern, output);
      if (!outputMatch.ok) return { ok: false, final: true, actual: outputMatch.error, evidence: [file] };
      return {
        ok: code === run.exitCode && outputMatch.value,
        actual: `exit code ${code}${oneLine === '' ? '' : `: ${oneLine.length > MAX_OUTPUT_CHARS ? `${oneLine.slice(0, MAX_OUTPUT_CHARS)}...` : oneLine}`}`,
        evidence: [file],
      };
    },
  };
}

/** Checks that a command's output matches a document. Saves the output and the diff as evidence. */
function createOutputObserver(
  { node, command, lines }: DocumentedOutput,
  expected: string,
  slug: string,
): ExpectationObserver {
  return {
    id: 'expect.output',
    subject: node,
    expected,
    observe: async (testbed) => {
      const { code, stdout, stderr } = await testbed.tryRun(node, userShellCommand(command));
      const { matches, summary, diff } = diffOutputLines(lines, normalizeOutputLines(stdout));
      const evidence = [
        testbed.evidence.write(`${slug}.txt`, `${stdout}${stderr}`),
        testbed.evidence.write(`${slug}.diff`, diff),
      ];
      return { ok: code === 0 && matches, actual: code === 0 ? summary : `exit code ${code}; ${summary}`, evidence };
    },
  };
}
