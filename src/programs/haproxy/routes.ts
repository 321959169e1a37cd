// Guesses the requests that match HAProxy's ACLs (configuration manual for 3.0, §7). The running proxy shows which do.

import { MAX_GUESSES_PER_RULE, type RouteHint, type RouteRequest } from '../../core/model/proxy.ts';
import { findMatchingText } from '../../core/text/patterns.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { formatConfigLocation } from '../common/notes.ts';
import { combineRequests, guessHostRequests, guessPathRequests } from '../common/proxy-config.ts';
import { findLastStatement, findStatements } from '../common/statements.ts';
import { explainContradiction } from './contradictions.ts';
import { findLines, getValue, isHttpMode, listStatements, type Section, tokenizeLine } from './sections.ts';

/** Returns the words of each line of a map or a list of patterns. */
export type ListReader = (path: string) => readonly (readonly string[])[];

/** Returns the requests in which a sample, such as `req.hdr(host),lower`, may match a pattern by a method, such as `beg`. */
function guessRequests(sample: string, method: string, pattern: string): readonly RouteRequest[] {
  const text = method === 'reg' ? findMatchingText(pattern) : pattern;
  if (text === undefined) return [];
  const [, fetch = '', name = ''] = /^([\w.]+)(?:\(([^,)]*))?/.exec(sample) ?? [];
  const [, host, path] = /^([^/]*)(.*)$/.exec(text) ?? [];
  if (/sni/.test(fetch) || name.toLowerCase() === 'host') return guessHostRequests(text);
  if (/^base/.test(fetch)) return combineRequests(guessHostRequests(host), guessPathRequests(path));
  if (/^(url_param|urlp)/.test(fetch)) return guessPathRequests(`?${name}=${text}`);
  if (/hdr/.test(fetch)) return [{ headers: { [name]: text } }];
  if (/cook/.test(fetch)) return [{ headers: { Cookie: `${name}=${text}` } }];
  if (fetch === 'method') return text === 'HEAD' ? [] : [{ method: text }];
  if (/^(path|url)|uri/.test(fetch) || text.startsWith('/')) return guessPathRequests(text);
  return fetch === 'var' ? guessHostRequests(text) : [];
}

/** @param acl A criterion, its flags and its patterns. */
function guessAclRequests([sample = '', ...words]: readonly string[], readList: ListReader): readonly RouteRequest[] {
  const method = getValue(words, '-m') ?? /^[\w.]+_(reg)\b/.exec(sample)?.[1] ?? '';
  const patterns = words.flatMap((word, i) => {
    if (words[i - 1] === '-f') return readList(word).flatMap((line) => line.slice(0, 1));
    return /^-[a-zM-]$/.test(word) || words[i - 1] === '-m' ? [] : word;
  });
  return (method === 'found' ? ['1'] : patterns).flatMap((text) => guessRequests(sample, method, text));
}

/** Guesses for each alternative of a condition. A negated term, like one about the connection, probably holds already. */
function guessConditionRequests(section: Section, words: readonly string[], readList: ListReader) {
  const alternatives: (readonly RouteRequest[])[][] = [[]];
  for (let i = 0; i < words.length; i++) {
    const word = words[i] ?? '';
    const isNegated = word.startsWith('!') || words[i - 1] === '!';
    const end = word.endsWith('{') ? Math.max(i, words.indexOf('}', i)) : i;
    const named = findLines(section, /^acl /).flatMap(([, name, ...acl]) => (name === word ? [acl] : []));
    const predefined = word.startsWith('METH_') ? [['method', word.slice('METH_'.length)]] : [];
    const acls = end > i ? [words.slice(i + 1, end)] : [...named, ...predefined];
    if (word === '||' || word.toLowerCase() === 'or') alternatives.push([]);
    else if (!isNegated) alternatives.at(-1)?.push(acls.flatMap((acl) => guessAclRequests(acl, readList)));
    i = end;
  }
  return alternatives.flatMap((terms) => combineRequests(...terms));
}

/** Returns the rules of a backend name with an expression: one for each line of its map, or each backend that it can spell. */
function readDynamicRules(expression: string, backends: readonly string[], readList: ListReader): readonly RouteHint[] {
  const [, prefix = '', sample = '', suffix = ''] = /^(.*?)%\[(.*)\](.*)$/.exec(expression) ?? [];
  const [, method = '', map] = /,map(?:_([a-z]+))?\w*\(([^,)]+)/.exec(sample) ?? [];
  const spelled = backends
    .filter((name) => name.startsWith(prefix) && name.endsWith(suffix))
    .map((name) => name.slice(prefix.length, name.length - suffix.length))
    .map((value) => [value, value]);
  // Further converters may turn a value into another name.
  const isFinal = /,map\w*\([^)]*\)$/.test(sample) && !/%\[/.test(prefix + suffix);
  return (map === undefined ? spelled : readList(map)).map(([pattern = '', value = '']) => {
    const backend = prefix + value + suffix;
    const flaw = `${map} names it, but there is no such backend${didYouMean(backend, backends)}`;
    return {
      backend,
      requests: guessRequests(sample, method, pattern),
      flaw: isFinal && !backends.includes(backend) ? flaw : undefined,
    };
  });
}

/** Matches the criteria that read what a client has sent (§7.3.5, §7.3.6). */
const CONTENT_CRITERION = /^(req[._]|hdr|path|url|base|method|payload)/;

/** Without a delay, a TCP frontend chooses the backend when it accepts the connection (§4.2, tcp-request inspect-delay). */
function findFlaw(section: Section, condition: readonly string[]): string | undefined {
  const acls = findLines(section, /^acl /).filter(([, name = '']) => condition.includes(name));
  const criteria = acls.map(([, , criterion = '']) => criterion);
  const inline = condition.filter((_, i) => condition[i - 1] === '{');
  const waits = isHttpMode(section) || findLines(section, /^tcp-request inspect-delay /)[0];
  if (waits || ![...criteria, ...inline].some((criterion) => CONTENT_CRITERION.test(criterion))) return undefined;
  return `${section.kind} ${section.name} is in TCP mode and does not wait for the data that the rule reads; add \`mode http\`, or \`tcp-request inspect-delay\` and a \`tcp-request content accept\` rule`;
}

/** Returns the ACLs of a condition, each as a criterion with its flags and patterns. A negated or unknown one is empty. */
function listAcls(section: Section, condition: readonly string[]): readonly (readonly string[])[] {
  return [...condition.join(' ').matchAll(/\{ (.*?) \}|(\S+)/g)].flatMap(([, inline, name]) => {
    if (inline !== undefined) return [inline.split(' ')];
    if (name === '||' || name === 'or') return [];
    const named = findLines(section, /^acl /).flatMap(([, own, ...acl]) => (own === name ? [acl] : []));
    return named.length > 0 ? named : [[]];
  });
}

/** Returns how an ACL compares its patterns, such as `beg` (§7.1.3). */
function getMatchMethod([criterion = '', ...words]: readonly string[]): string {
  return getValue(words, '-m') ?? /^[\w.]+_(beg|end|sub|dir|dom|reg)\b/.exec(criterion)?.[1] ?? 'str';
}

/** Reads the rules of a frontend. The last is for a request that meets no condition. */
export function readRules(section: Section, backends: readonly string[], readList: ListReader): readonly RouteHint[] {
  const rules = findStatements(section.own, 'use_backend').flatMap(({ tokens, location }): RouteHint | RouteHint[] => {
    const [, backend = '', keyword, ...condition] = tokens;
    const requests = keyword === 'if' ? guessConditionRequests(section, condition, readList) : [{}];
    const acls = listAcls(section, condition);
    const isExact = keyword !== 'unless' && acls.every(([criterion = '']) => CONTENT_CRITERION.test(criterion));
    const methods = acls.map(getMatchMethod);
    const contradiction = keyword === 'if' ? explainContradiction(section, condition) : undefined;
    const flaw = contradiction ? `${formatConfigLocation(location)} ${contradiction}` : findFlaw(section, condition);
    if (!backend.includes('%[')) return { backend, location, requests, isExact, methods, flaw };
    return readDynamicRules(backend, backends, readList).map((rule) => ({
      ...rule,
      location,
      // A conditional rule that extends the name may be meant for only some entries of its map.
      flaw: keyword && !/^%\[.*\]$/.test(backend) ? undefined : rule.flaw,
      requests: combineRequests(requests, rule.requests),
    }));
  });
  const own = findLines(section, /^server/)[0] && section.name;
  const last = findLastStatement(listStatements(section), 'default_backend');
  const backend = last?.tokens[1] ?? own;
  const fallback = backend && findFallback(section, backend);
  return [...rules, { backend, location: last?.location, requests: [{}], ...(fallback && { fallback }) }];
}

/** Finds the backend that gets all requests while another has no usable server (§7.3.2, nbsrv). */
function findFallback(section: Section, backend: string): string | undefined {
  const tests = ['0', 'eq 0', 'le 0', 'lt 1'].map((comparison) => `nbsrv(${backend}) ${comparison}`);
  const acls = findLines(section, /^acl /).filter((words) => tests.includes(words.slice(2).join(' ')));
  const conditions = [...tests.map((test) => `{ ${test} }`), ...acls.map(([, name]) => name)];
  const rules = findLines(section, /^use_backend \S+ if /);
  return rules.find((words) => conditions.includes(words.slice(3).join(' ')))?.[1];
}

/** Guesses requests for every condition of a section, and for the maps that its variables come from. */
export function listMentionedRequests(section: Section, readList: ListReader): readonly RouteRequest[] {
  return findLines(section, / (if|unless) |,map/).flatMap((words) => {
    const condition = words.slice(words.findIndex((word) => word === 'if' || word === 'unless') + 1 || words.length);
    const maps = words.flatMap((word) => (word.includes(',map') ? readDynamicRules(`%[${word}]`, [], readList) : []));
    const affirmed = condition.flatMap((word) => tokenizeLine(word.replace(/^!/, '')));
    // A condition that is no route may be a block list of any length.
    const own = guessConditionRequests(section, affirmed, readList).slice(0, MAX_GUESSES_PER_RULE);
    return [...maps.flatMap(({ requests }) => requests), ...own];
  });
}

/** Lists the `src` patterns that a client must match in order to pass one of a section's rules. */
export function listAllowedClients(section: Section, readList: ListReader): readonly string[] {
  const acls = findLines(section, /^acl \S+ src /);
  return findLines(section, /^(use_backend|(tcp|http)-request) .* (if|unless) /).flatMap((words) => {
    const start = words.findIndex((word) => word === 'if' || word === 'unless');
    const [action, condition] = [words.slice(0, start).join(' '), words.slice(start + 1).join(' ')];
    const terms = [...condition.matchAll(/(! ?)?(?:\{ (.*?) \}|(\S+))/g)];
    const denies = / (deny|reject|silent-drop|tarpit)\b/.test(action);
    // A rule with only this condition would take the requests of the rules below it.
    const admits = / (accept|allow)$/.test(action) || (words[0] === 'use_backend' && terms.length > 1);
    return terms.flatMap(([, not, anonymous, name]) => {
      const isRequired = (denies || admits) && denies === (Boolean(not) === (words[start] === 'if'));
      const named = acls.flatMap(([, own, ...acl]) => (own === name ? [acl] : []));
      return (isRequired ? [...named, anonymous?.split(' ') ?? []] : []).flatMap(([sample, ...patterns]) =>
        sample === 'src'
          ? patterns.flatMap((word, i) => (patterns[i - 1] === '-f' ? readList(word).flat() : word))
          : [],
      );
    });
  });
}
