import { setTimeout as delay } from 'node:timers/promises';
import { mastersCheck, namesIn, whyNotMaster } from '../checks/adverts.ts';
import type { Testbed } from '../checks/bed.ts';
import type { CheckSpec } from '../checks/check.ts';
import { checkersOf } from '../checks/health.ts';
import { withAddresses } from '../checks/many.ts';
import type { Observation } from '../checks/observation.ts';
import { tally } from '../checks/path.ts';
import { differenceOf, printedLines } from '../checks/printed.ts';
import type { RequestResult } from '../checks/requests.ts';
import { weightsOf } from '../checks/table.ts';
import { ask } from '../checks/traffic.ts';
import { partsOf } from '../lab/real-key.ts';
import { matches } from '../matches.ts';
import type { Lab } from '../model/lab.ts';
import { realName, serviceOf } from '../model/lookup.ts';
import type { DocumentedOutput, Expectation, RequestSources, RunCommand } from '../model/step.ts';
import { formatMs } from '../net/duration.ts';
import { ok, unreachable } from '../result.ts';
import { asWritten } from '../shell.ts';

/** Number of connections per poll. */
const ASKS = 6;
const ASK_MS = 800; // below TCP's 1 s initial retransmission, so a request either succeeds first time or is lost
const SHOWN = 200;

/** Describes an expectation, without its timeout and duration. */
export function expectationWords(lab: Lab, e: Expectation): string {
  switch (e.kind) {
    case 'master':
      return `${e.nodes.join(' and ')} ${e.nodes.length > 1 ? 'are masters' : 'is master'} of ${instancesOf(lab, e).join(' and ')}`;
    case 'responds':
      return `${e.service} responds${askersWords(lab, e)}${e.by.length > 0 ? `, served only by ${e.by.join(' and ')}` : ''}`;
    case 'unreachable':
      return `${e.service} does not respond`;
    case 'weight':
      return e.weight === 'none'
        ? `${e.node} is not in the table of ${e.service}`
        : `${e.node} has weight ${e.weight} in ${e.service}`;
    case 'run':
      return e.run.title;
    case 'output':
      return `the output of \`${e.shown.command}\` on ${e.shown.node} matches ${e.shown.file}`;
    default:
      return unreachable(e);
  }
}

/** Describes the request sources, or returns an empty string for the default client. */
function askersWords(lab: Lab, e: Expectation & { kind: 'responds' }): string {
  if (e.from === undefined) return '';
  if (e.from !== 'one-port') return ` to ${e.from} client addresses`;
  return ` to datagrams from one port${askingOf(lab, e).one ? ' using a single real server' : ''}`;
}

type ServiceExpectation = Expectation & { kind: 'responds' | 'unreachable' };

/**
 * Returns the sources and number of requests per poll, and whether a single real server must handle them. IPVS treats
 * all datagrams from one port as one connection unless one-packet scheduling is on.
 */
function askingOf(lab: Lab, e: ServiceExpectation): { from: RequestSources | undefined; count: number; one: boolean } {
  const from = e.kind === 'responds' ? e.from : undefined;
  return {
    from,
    count: typeof from === 'number' ? from : ASKS,
    one: from === 'one-port' && !serviceOf(lab, e.service).ops,
  };
}

async function askAs(bed: Testbed, e: ServiceExpectation): Promise<readonly RequestResult[]> {
  const service = serviceOf(bed.lab, e.service);
  const { from, count } = askingOf(bed.lab, e);
  const asking = { count, timeout: ASK_MS, onePort: from === 'one-port' };
  if (typeof from !== 'number') return ask(bed, service, asking);
  return withAddresses(bed, service, count, (sources) => ask(bed, service, { ...asking, sources }));
}

function instancesOf(lab: Lab, e: Expectation & { kind: 'master' }): string[] {
  return lab.vrrp.map((v) => v.name).filter((name) => e.instance === undefined || e.instance === name);
}

/**
 * Builds a check that polls until the expectation is met, then verifies that it stays met for the required duration.
 */
export function expectationCheck(lab: Lab, e: Expectation, slug: string): CheckSpec {
  const { id, subject, promise, look, why } = observable(lab, e, slug);
  const within = e.within > 0 ? ` within ${formatMs(e.within)}` : '';
  const lasts = e.lasts > 0 ? `, for ${formatMs(e.lasts)}` : '';
  return {
    id,
    subject,
    promise: `${promise}${within}${lasts}`,
    within: e.within,
    every: e.every,
    lasting: e.within > 0,
    ...(why ? { why } : {}),
    look: async (bed) => {
      const began = performance.now();
      let seen = await look(bed);
      if (!seen.ok) return seen;
      while (performance.now() - began < e.lasts) {
        await delay(e.every, undefined, { signal: bed.signal });
        seen = await look(bed);
        if (!seen.ok) return { ...seen, final: true, seen: `${seen.seen} (the expectation was met at first)` };
      }
      return seen;
    },
  };
}

interface ExpectationObserver extends Pick<CheckSpec, 'id' | 'subject' | 'promise' | 'why'> {
  readonly look: (bed: Testbed) => Promise<Observation>;
}

function observable(lab: Lab, e: Expectation, slug: string): ExpectationObserver {
  const promise = expectationWords(lab, e);
  switch (e.kind) {
    case 'master': {
      const instances = lab.vrrp.filter((v) => e.instance === undefined || v.name === e.instance);
      const looks = instances.map((v) => mastersCheck(v, e.nodes));
      return {
        id: 'expect.master',
        subject: instances.map((v) => v.name).join(', '),
        promise,
        why: (bed) => whyNotMaster(bed, [...new Set(instances.flatMap(namesIn))]),
        look: async (bed) => {
          const seen = await Promise.all(looks.map((look) => look(bed)));
          return {
            ok: seen.every((s) => s.ok),
            seen: seen.map((s) => s.seen).join('; '),
            evidence: seen.flatMap((s) => s.evidence ?? []),
          };
        },
      };
    }
    case 'responds':
    case 'unreachable':
      return {
        id: `expect.${e.kind}`,
        subject: e.service,
        promise,
        look: async (bed) => {
          const requests = await askAs(bed, e);
          const by = requests.filter((r) => r.status === 200).map((r) => r.server);
          const strangers =
            e.kind === 'responds' &&
            e.by.length > 0 &&
            by.some((s) => !e.by.includes(s) && !e.by.includes(partsOf(s).node));
          const { count, one } = askingOf(lab, e);
          const missed = requests.filter((r) => r.status !== 200).map(missWords);
          const who = by.length > 0 ? ` (${tally(by)})` : '';
          const holds =
            e.kind === 'unreachable'
              ? by.length === 0
              : by.length === count && !strangers && !(one && new Set(by).size > 1);
          const seen = `${by.length} of ${requests.length} requests succeeded${who}${missed.length > 0 ? `, ${tally(missed)}` : ''}`;
          return { ok: holds, seen: holds ? seen : [seen, ...idleWords(lab, e)].join('; ') };
        },
      };
    case 'weight': {
      const service = serviceOf(lab, e.service);
      return {
        id: 'expect.weight',
        subject: e.service,
        promise,
        look: async (bed) => {
          const weights = await weightsOf(bed, service, e.node, checkersOf(bed, service));
          return {
            ok: weights.length > 0 && weights.every((w) => w.weight === e.weight),
            seen: weights.map((w) => `${w.director}: weight ${w.weight}`).join(', '),
          };
        },
      };
    }
    case 'run':
      return runObservable(e.run, slug);
    case 'output':
      return shownObservable(e.shown, promise, slug);
    default:
      return unreachable(e);
  }
}

/** Points out real servers that are expected to respond but have weight 0. */
function idleWords(lab: Lab, e: ServiceExpectation): readonly string[] {
  if (e.kind === 'unreachable') return [];
  return serviceOf(lab, e.service)
    .reals.filter((r) => r.weight === 0 && (e.by.includes(r.node) || e.by.includes(realName(r))))
    .map(
      (r) =>
        `${realName(r)} has weight 0 in the lab file, so it gets no new connections even if it is the only server left`,
    );
}

function missWords({ status, ms }: RequestResult): string {
  if (status > 0) return `status ${status}`;
  return ms < ASK_MS ? 'refused or reset' : `no response within ${formatMs(ASK_MS)}`;
}

/** Checks that a command's exit code and output are as expected. */
function runObservable(run: RunCommand, slug: string): ExpectationObserver {
  const expected = [
    `exit code ${run.exits}`,
    ...(run.prints === undefined ? [] : [`output that matches /${run.prints}/`]),
  ];
  return {
    id: 'run',
    subject: run.node,
    promise: `\`${run.command}\` on ${run.node} returns ${expected.join(' and ')}`,
    look: async (bed) => {
      const { code, stdout, stderr } = await bed.tryRun(run.node, asWritten(run.command));
      const output = `${stdout}${stderr}`;
      const file = bed.evidence.write(`${slug}.txt`, output);
      // Redact before shortening, which could cut a secret in two.
      const words = bed.evidence.redactor.redact(output).trim().replaceAll('\n', ' / ');
      const printed = run.prints === undefined ? ok(true) : matches(run.prints, output);
      if (!printed.ok) return { ok: false, final: true, seen: printed.error, evidence: [file] };
      return {
        ok: code === run.exits && printed.value,
        seen: `exit code ${code}${words === '' ? '' : `: ${words.length > SHOWN ? `${words.slice(0, SHOWN)}...` : words}`}`,
        evidence: [file],
      };
    },
  };
}

/** Checks that a command's output matches a document. Saves the output and the diff as evidence. */
function shownObservable(
  { node, command, lines }: DocumentedOutput,
  promise: string,
  slug: string,
): ExpectationObserver {
  return {
    id: 'expect.output',
    subject: node,
    promise,
    look: async (bed) => {
      const { code, stdout, stderr } = await bed.tryRun(node, asWritten(command));
      const { same, words, diff } = differenceOf(lines, printedLines(stdout));
      const evidence = [
        bed.evidence.write(`${slug}.txt`, `${stdout}${stderr}`),
        bed.evidence.write(`${slug}.diff`, diff),
      ];
      return { ok: code === 0 && same, seen: code === 0 ? words : `exit code ${code}; ${words}`, evidence };
    },
  };
}
