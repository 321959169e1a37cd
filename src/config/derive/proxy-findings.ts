// What the files of the user's proxies get wrong, and what the lab cannot test in them.

import { posix } from 'node:path';
import { toFact } from '../../core/model/facts.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, listServices } from '../../core/model/lookup.ts';
import {
  findListenerHints,
  isAnswered,
  listensOn,
  type MissedRule,
  type RouteRequest,
} from '../../core/model/proxy.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { formatEndpoint, isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import { formatConfigLocation, toDisplayPath } from '../../programs/common/notes.ts';
import { getProgramTitle, getProxyProgram } from '../../programs/index.ts';
import type { Definition, DeriveContext, DerivedProxy } from './context.ts';
import { servesOnlyStatusPages } from './proxy-services.ts';
import { describeRequest, describeResponse, toResponseFact } from './responses.ts';
import { listReachedBackends } from './stages.ts';

function isBehindLoopback(backend: string, { hints }: DerivedProxy): boolean {
  const listeners = hints.listeners.filter(({ rules }) => rules.some((rule) => rule.backend === backend));
  const addresses = listeners.map(({ address }) => parseAddress(address));
  return addresses.length > 0 && addresses.every((address) => address && isLoopback(address));
}

/** Names the earlier rule that has taken the request of a rule, if it takes all of them. */
function describeShadow(miss: MissedRule & { readonly port: number }, { hints }: DerivedProxy): string | undefined {
  const rules = findListenerHints(hints, { protocol: 'tcp', address: miss.vip, port: miss.port }).flatMap(
    (hint) => hint.rules,
  );
  const index = rules.findIndex(({ backend }) => backend === miss.backend);
  const readsSameFields = (request: RouteRequest) => Object.keys(request).every((field) => field in miss.request);
  // Only one request was tried. A rule that takes it takes the others too if it compares in the same way.
  const inexactMethods = (rules[index]?.methods ?? ['unknown']).filter((method) => method !== 'str');
  const takesAll = (methods: readonly string[]) =>
    inexactMethods.every((method) => method !== 'reg' && methods.every((own) => own === method));
  const earlier = rules
    .slice(0, Math.max(0, index))
    .find(
      ({ backend = '', isExact, methods = [], requests }) =>
        isExact && takesAll(methods) && miss.backends?.includes(backend) && requests.every(readsSameFields),
    );
  const location = rules[index]?.location;
  if (!earlier?.location || !location) return undefined;
  const rule = `\`use_backend ${earlier.backend}\` (${formatConfigLocation(earlier.location)})`;
  return `${rule} takes the requests of the rule in line ${location.line}; put that one first`;
}

/**
 * Finds the backends to which no service of the lab leads, and those to which one of the rules leads only in an error.
 * A rule whose request gets another response, such as a redirect, is only listed as not tested.
 */
export function reviewBackends(entries: readonly Definition[], context: DeriveContext): readonly FileFinding[] {
  return context.proxies.flatMap((proxy) => {
    const reached = listReachedBackends(proxy, entries, context);
    const misses = proxy.listeners.flatMap(({ port, missedRules = [] }) =>
      missedRules.map((rule) => ({
        ...rule,
        port,
        text: `${describeRequest(rule, port)} gets ${describeResponse(rule)}`,
        fact: toResponseFact(proxy.node, { ...rule, port }),
      })),
    );
    const absent = misses.flatMap(({ backend: name }) =>
      proxy.backends.some((backend) => backend.name === name) ? [] : { name, obstacle: undefined, servers: [] },
    );
    const serving = proxy.backends.filter(({ isOnlyTracked }) => !isOnlyTracked);
    return [...serving, ...absent].flatMap(({ name, obstacle, servers }): FileFinding | [] => {
      const subject = `backend ${name}`;
      const miss = misses.find((one) => one.backend === name && !(reached.includes(name) && isAnswered(one)));
      const flawed = misses.find((one) => one.backend === name && one.flaw);
      if (context.accepted.includes(subject)) return [];
      if (flawed && !obstacle) {
        const actual = `on ${proxy.node}, ${flawed.text} without passing through it: ${flawed.flaw}`;
        const facts = [
          flawed.fact,
          toFact(proxy.backends.some((one) => one.name === name) ? 'flawed-rule' : 'absent-backend'),
        ];
        return { id: 'proxy.rule', subject, verdict: 'failed', actual, facts };
      }
      const shadow = miss && !obstacle && !reached.includes(name) ? describeShadow(miss, proxy) : undefined;
      if (miss && shadow) {
        const facts = [miss.fact, toFact('shadowed-rule')];
        return { id: 'proxy.rule', subject, verdict: 'failed', actual: `${miss.text}: ${shadow}`, facts };
      }
      if (reached.includes(name) && !miss) {
        for (const { text } of misses.filter(({ backend }) => backend === name))
          context.notes.warn(undefined, `a rule for ${subject}: ${text}`);
        return [];
      }
      if (proxy.backends.some((backend) => backend.name === name && backend.isIndirect)) {
        const text = `the failure of ${subject}: it gets requests, but clients do not see its responses`;
        context.notes.warn(undefined, text);
        return [];
      }
      const isNamed = proxy.hints.listeners.some(({ rules }) => rules.some(({ backend }) => backend === name));
      const detail = miss?.text ?? (isNamed ? '' : 'no rule seems to name it');
      const reason = [
        obstacle,
        miss?.isLoop && miss.text,
        !servers[0] && 'it has no server with a fixed address',
        isBehindLoopback(name, proxy) && 'only a listener on a loopback address leads to it, which no client can reach',
        reached.includes(name) && `one of its rules does not work: ${miss?.text} on ${proxy.node}`,
        `the lab found no request to a VIP that gets a response from it${detail ? ` (${detail})` : ''}`,
      ].find(Boolean);
      // No request can be declared for a backend without servers.
      const advice = servers[0] ? 'declare a service whose `request` leads to it, and' : 'if that is intended,';
      const actual = `${reason}; ${advice} add \`untested: ["${subject}"]\` to the lab file`;
      return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
    });
  });
}

/** Finds the proxy of a VRRP cluster that listens only beside the VIPs, unless something else may serve them. */
function findMisplacedListener(lab: Lab, { proxies, cluster, firewalls }: DeriveContext): FileFinding | undefined {
  const own = proxies.filter(({ node }) => getNode(lab, node).kind === 'director');
  const vips = [
    ...new Set([...cluster.vips.map(({ address }) => address.text), ...own.flatMap(({ hints }) => hints.vips)]),
  ];
  const listeners = own.flatMap(({ program, hints }) => hints.listeners.map((listener) => ({ ...listener, program })));
  const serving = listeners.filter(({ rules, isStatusPage }) => !isStatusPage || rules.some(({ backend }) => backend));
  const isOnVip = serving.some((listener) => vips.some((vip) => listensOn(listener, vip)));
  const isTranslated = [...firewalls.values()].flat().some(({ text }) => /dnat|redirect/i.test(text));
  const hasOtherService = listServices(lab).some((service) => !listeners.some(({ port }) => port === service.port));
  const [first] = serving;
  if (!first || cluster.vips.length === 0 || lab.services.length > 0) return undefined;
  if (isOnVip || isTranslated || hasOtherService) return undefined;
  const { location, program, address, port } = first;
  const actual = `${formatConfigLocation(location)}: ${program} listens on ${formatEndpoint(address, port)}, and on no VIP (${formatList(vips)})`;
  const facts = [toFact('misplaced-listener', program, address), ...vips.map((vip) => toFact('unserved-vip', vip))];
  return { id: 'files.match', subject: program, verdict: 'failed', actual, facts };
}

/** Finds a proxy that serves no client. */
export function findIdleProxies(lab: Lab, context: DeriveContext): readonly FileFinding[] {
  const misplaced = findMisplacedListener(lab, context);
  if (misplaced) return [misplaced];
  const isIdle = ({ listeners }: DerivedProxy) =>
    servesOnlyStatusPages(context) || listeners.every(({ routes }) => routes.length === 0);
  const idle = context.proxies.find(isIdle);
  // `reviewRouting` names the VIPs that no client can reach.
  const lacksRoute = listServices(lab).length === 0 && lab.vrrp.some(({ routedAddresses }) => routedAddresses);
  if (!idle || lacksRoute) return [];
  return [
    { id: 'files.tested', subject: idle.config.program, verdict: 'inconclusive', actual: describeIdleProxy(idle) },
  ];
}

/** A proxy that listens on a VIP and has a rule for a backend lacks no file. */
function describeIdleProxy({ config, hints, listeners }: DerivedProxy): string {
  const missed = listeners.flatMap(({ missedRules = [] }) => missedRules.map(({ backend }) => backend));
  const rules = hints.listeners.flatMap((listener) => listener.rules);
  const rule = rules.find(({ backend = '', location }) => location && missed.includes(backend));
  if (rule?.location)
    return `${formatConfigLocation(rule.location)}: none of the lab's requests gets a response from ${rule.backend} by this rule, and no other rule serves clients`;
  return `${formatList(config.sources.map(toDisplayPath))} has no listener that serves clients; give its other files too`;
}

/** Finds the proxies that run in a version which the lab has chosen. Their files fail on a machine with the default one. */
export function findVersionFallbacks({ proxies }: DeriveContext): readonly FileFinding[] {
  return proxies.flatMap(({ program, fallback }): FileFinding | [] => {
    if (!fallback) return [];
    // The version's title and its first error are enough to recognize the file's age.
    const message = fallback.message.split('\n', 2).join(' ').replaceAll(/\s+/g, ' ');
    const actual = `${message} (${fallback.hint}); the lab runs ${fallback.version} instead`;
    return { id: 'files.tested', subject: `${program} version`, verdict: 'inconclusive', actual };
  });
}

/** Removes from an error of HAProxy or nginx its severity, its process and the place that it cites. */
function summarizeError(error: string): string {
  const reason = error
    .replace(/^.*?\[(ALERT|emerg)\][\s\d/#():]*(config : )?/, '')
    .replace(/(parsing )?\[\/\S+:\d+\] ?: | in \/\S+:\d+$/g, '');
  // HAProxy lists every keyword that it would accept.
  return reason.replace(/ expects .*, but got /, ' does not know ').replace(/\.( .*)?$/, '');
}

/** Describes each file of a proxy that the lab has changed. */
export function listAdaptedFiles({ config, program, adaptations = [] }: DerivedProxy) {
  const { harmlessChangePattern } = getProxyProgram(program);
  return [...groupBy(adaptations, (adaptation) => adaptation.path)].map(([path, own]) => {
    const source = config.files.get(path);
    const file = typeof source === 'object' ? source.path : path;
    const numbers = [...new Set(own.map((adaptation) => adaptation.line))].sort((a, b) => a - b);
    const lines = `${numbers.length > 1 ? 'lines' : 'line'} ${formatList(numbers.map(String))}`;
    const rejections = own.map(({ line, error }) => ({ location: { file, line }, reason: summarizeError(error) }));
    const isHarmless = own.every(({ error }) => harmlessChangePattern.test(error));
    return { path, file, lines, rejections, isHarmless, subject: `file ${posix.basename(file)}` };
  });
}

/** Any of a file's errors may be the user's, but a long list would not be read. */
const MAX_QUOTED_REJECTIONS = 4;

/** Finds the files that a proxy has accepted only after the lab changed them. Such a lab cannot pass. */
export function findAdaptedFiles(context: DeriveContext): readonly FileFinding[] {
  return context.proxies.flatMap((proxy) =>
    listAdaptedFiles(proxy).flatMap(({ rejections, lines, subject }): FileFinding | [] => {
      if (context.accepted.includes(subject)) return [];
      const quotes = uniqueBy(rejections, ({ reason }) => reason)
        .slice(0, MAX_QUOTED_REJECTIONS)
        .map(({ location, reason }) => `${formatConfigLocation(location)} (${reason})`);
      const rejection = `${getProgramTitle(proxy.program)} rejects ${formatList(quotes)}`;
      const advice = 'that may need another build, or a file that was not given';
      const actual = context.notes.redact(`${rejection}, so the lab has rewritten or removed ${lines}; ${advice}`);
      return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
    }),
  );
}
