// Orders the changes of lines for the experiments, and words those that have helped.

import { type CheckId, isCheckId } from '../../core/model/checks.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, getNodeAddresses, listServices, listUnpooledNodes } from '../../core/model/lookup.ts';
import { subtractLines } from '../../core/text/output-diff.ts';
import { maskCredentials } from '../../core/text/secrets.ts';
import { groupBy, listGroups, sum, uniqueBy } from '../../core/util/lists.ts';
import type { Line } from '../../programs/common/lines.ts';
import { createServiceLineTest } from '../analysis/service-lines.ts';
import { DIAGNOSES, follows, type Topic } from './by-check.ts';
import type { Cause, Suspect } from './causes.ts';
import {
  getFileName,
  isIdentityLine,
  type LineChange,
  listAncestors,
  listLineChanges,
  listNodeTexts,
  type NodeText,
  SERVER_LINE,
  tokenize,
} from './line-changes.ts';

/** What the failures of a run say about the place of their cause. */
export interface Clues {
  /** The nodes that misbehaved. */
  readonly nodes: readonly string[];
  /** The IDs of the failed checks and the kinds of cause that were observed, the most telling first. */
  readonly topics: readonly (CheckId | Cause)[];
  /** Names, addresses and ports that took part. */
  readonly words: readonly string[];
  /** The HTTP statuses of the failed requests. */
  readonly statuses: readonly string[];
  /** What the programs themselves have reported. */
  readonly alerts: readonly string[];
}

interface TopicStatements {
  /** The observed causes that point to the topic. by-check.ts has the topic of each check. */
  readonly causes: readonly Cause[];
  /** The statements that usually decide it. */
  readonly deciding: RegExp;
  /** Others that take part in it. */
  readonly related: RegExp;
}

/** The topics only set the order of the search. */
const TOPICS: Readonly<Record<Topic, TopicStatements>> = {
  removal: {
    causes: ['no-health-check'],
    deciding: /^(real_)?server |next_upstream|^retries 0/,
    related: /check|_GET|redispatch|retr|inter |fall |delay_loop/i,
  },
  health: {
    causes: ['backend', 'health-check', 'health-check-port', 'health-status'],
    deciding: /httpchk|-check |connect_(port|ip)|path |status_code|digest|check.* port /,
    related: /check|_GET|server /i,
  },
  tracking: {
    causes: ['vrrp-log', 'vrrp-tracking'],
    deciding: /^(script |weight |process |exit)|curl|pidof|pgrep|killall/,
    related: /track|vrrp_script|notify|interface/,
  },
  vrrp: {
    causes: ['vip-dropped', 'vrrp-address', 'vrrp-advert', 'vrrp-priority', 'vrrp-sync'],
    deciding: /virtual_router_id|auth_|unicast|advert_int|preempt|vrrp_strict|\b(vrrp|112)\b/,
    related: /vrrp/,
  },
  routing: {
    causes: ['announcement', 'routing'],
    deciding:
      /^ip(v6)? (prefix-list|route)|^export|^network|redistribute|\bnet\b|passive|shutdown|\b(deny|stub|disabled)\b|maximum-paths 1$/,
    related: /neighbor|route|filter|protocol|ospf|bgp|match/,
  },
  scheduling: {
    causes: ['scheduling'],
    deciding: /stick|hash|balance|persistence|lb_algo|cookie/,
    related: /peer|server /,
  },
  sync: {
    causes: ['connection-sync'],
    deciding: /sync_daemon/,
    related: /preempt/,
  },
  limits: {
    causes: ['mtu', 'path-mtu'],
    deciding: /size|buffer|mtu|mss|timeout|maxconn|_connections/i,
    related: /limit/,
  },
  certificate: {
    causes: [],
    deciding: /crt|certificate/,
    related: /ssl/,
  },
  firewall: {
    causes: ['firewall', 'firewalld-invalid', 'mark', 'translation'],
    deciding: /accept|masquerade|nat\b|mark/i,
    related: /drop|reject/i,
  },
  rules: {
    causes: [],
    deciding: /use_backend|^acl|location|server_name|proxy_pass/,
    related: /backend|server|listen|bind|virtual/,
  },
  forwarding: {
    causes: ['forwarding', 'forwarding-method', 'listener', 'nat-rule', 'service'],
    deciding:
      /deny|reject|return [45]|-proxy|proxy_protocol|\b(ssl|https|disabled|down|source|proxy_bind)\b|weight 0|timeout \w+ \d\d?$| \d\d?ms/,
    related: /^(bind|listen|mode|timeout|proxy_|http-|\w+_backend|(\w+_)?server |virtual_ip|ip |sysctl|tc )|-[aA] -/,
  },
};

const LOGGING = /^(log|notification_\w+)\b/;
/** These rank a node's routes. They count only if a healthy lab lacks a next hop. */
const ROUTE_RANK = /^(set (metric|as-path|local-preference)|(ip ospf )?cost|bgp_(med|path|local_pref))\b/;

/** Matches the statements that turn something off, which a working file rarely has. */
const DISABLING = /\b(deny|drop|shutdown|disabled|down|passive|stub|off|export none|weight 0)\b|=0\b|^ip(v6)? route \d/;

const ORIGIN_SCORES: Readonly<Record<LineChange['origin'], number>> = {
  previous: 12,
  repair: 9,
  peer: 7,
  sibling: 3,
  spelling: 1.5,
  default: 0,
};

export interface RankedChange extends LineChange {
  readonly score: number;
  /** Whether the failure is about this kind of statement, or a program has named it. */
  readonly isRelevant: boolean;
}

/** Returns whether a change is one from another copy of the same file. */
export function hasOtherCopy({ origin }: LineChange): boolean {
  return origin === 'previous' || origin === 'peer';
}

/** Returns a test for the lines that programs' messages point to, as `FILE:12`, `FILE: Line 12` or only `(Line 12)`. */
export function createCitationTest(messages: readonly string[]): (file: NodeText, line: Line) => boolean {
  const citations = [...messages.join('\n').matchAll(/(?:\(Line |([\w.-]+):(?: [Ll]ine )?)(\d+)/g)];
  return (file, { number, text }) => {
    const names = [file.name, file.path].map(getFileName);
    if (citations.some(([, name = 'keepalived.conf', line]) => number === Number(line) && names.includes(name)))
      return true;
    // FRR gives a line's number and text, but not its file.
    return messages.some((message) => message.includes(`line ${number}:`) && message.includes(text));
  };
}

/** Lists the changes that may cure a failure, the likeliest first. */
export function rankLineChanges(lab: Lab, clues: Clues, previous?: Lab): readonly RankedChange[] {
  const changes = listLineChanges(lab, previous);
  const context = buildRankingContext(lab, clues, changes);
  const ranked = changes.map((change) => rankChange(change, context)).filter((change) => change !== undefined);
  ranked.sort((a, b) => b.score - a.score);
  return uniqueBy(ranked, (change) => `${getPlace(change)} ${change.added.map(({ text }) => text)}`);
}

function findTopic(clue: CheckId | Cause): TopicStatements | undefined {
  if (!isCheckId(clue)) return Object.values(TOPICS).find(({ causes }) => causes.includes(clue));
  const { topic } = DIAGNOSES[clue];
  return topic && TOPICS[topic];
}

type RankingContext = ReturnType<typeof buildRankingContext>;

function buildRankingContext(lab: Lab, clues: Clues, changes: readonly LineChange[]) {
  const topics = clues.topics.map(findTopic);
  const addresses = [...listServices(lab).map(({ vip }) => vip), ...listUnpooledNodes(lab).flatMap(getNodeAddresses)];
  const texts = lab.nodes.flatMap((node) => listNodeTexts(lab, node));
  const files = uniqueBy(texts, ({ name }) => name);
  const comparisons = changes.filter(({ origin }) => origin !== 'default');
  return {
    lab,
    clues,
    topics: [...new Set(topics.filter((topic) => topic !== undefined))],
    isCited: createCitationTest(clues.alerts),
    mentioned: new Set([...clues.words, ...clues.alerts].flatMap(tokenize)),
    usesByWord: groupBy([...files.flatMap(({ lines }) => listTokens(lines)), ...new Set(addresses)], (word) => word),
    comparisonsByPlace: groupBy(comparisons, getPlace),
  };
}

/** Returns undefined if the change has nothing to do with the failure. */
function rankChange(change: LineChange, context: RankingContext): RankedChange | undefined {
  const { origin, file, at, removed, added } = change;
  const { clues, mentioned } = context;
  if (origin === 'repair') return { ...change, score: ORIGIN_SCORES.repair, isRelevant: true };
  const cited = removed.some((line) => context.isCited(file, line));
  if (origin !== 'previous' && !cited && isIdentityChange(change, clues)) return undefined;
  const { ours, theirs } = diffTokens(change);
  // Servers differ in these on purpose.
  if (origin === 'sibling' && [...ours, ...theirs].every((word) => /^(weight|backup|[1-9])$/.test(word)))
    return undefined;
  const fit = getTopicFit(change, context);
  const hasStatus = clues.statuses.some((status) => listTokens(removed).includes(status));
  const isScript = file.text.startsWith('#!');
  // The last command of a script gives its exit status.
  const isResult = isScript && mentioned.has(getFileName(file.path)) && at === file.lines.at(-1);
  if (!hasOtherCopy(change) && fit === 0 && !cited && !hasStatus && !isResult) return undefined;
  const score = sum([
    ORIGIN_SCORES[origin],
    fit,
    cited ? 8 : 0,
    hasStatus ? 3 : 0,
    isResult ? 5 : 0,
    // A script's command says more than the statement that runs it.
    isScript && fit > 1 ? 0.5 : 0,
    matchesAny(DISABLING, removed) && !matchesAny(DISABLING, added) ? 1.5 : 0,
    clues.nodes.includes(file.node) ? 3 : 0,
    ...listTieBreakers(change, context),
  ]);
  return { ...change, score, isRelevant: fit > 0 || cited };
}

/** Returns whether a change only names or ranks its node, or has no words. */
function isIdentityChange({ removed, added }: LineChange, clues: Clues): boolean {
  const lacksNextHop = clues.topics.filter(isCheckId).some((id) => follows(id, 'next-hops'));
  const mayHideRoute = lacksNextHop && removed.length > 0;
  return [...removed, ...added].every(
    (line) =>
      isIdentityLine(line) ||
      LOGGING.test(line.text) ||
      (!mayHideRoute && ROUTE_RANK.test(line.text)) ||
      !/\w/.test(line.text),
  );
}

/** Returns 3 for a statement that decides the first topic, 1 for a related one, and less for later topics. */
function getTopicFit(change: LineChange, { topics }: RankingContext): number {
  const lines = [...change.removed, ...change.added];
  const surroundings = change.origin === 'default' ? lines : [...lines, ...listChangeAncestors(change)];
  const fits = topics.map(({ deciding, related }, index) => {
    const fit = matchesAny(deciding, lines) ? 3 : Number(matchesAny(related, surroundings));
    return fit * 0.7 ** index;
  });
  return Math.max(0, ...fits);
}

/** Returns small scores that order changes which fit the failure equally well. */
function listTieBreakers(change: LineChange, context: RankingContext): readonly number[] {
  const { origin, file, removed, added } = change;
  const { lab, mentioned, usesByWord, comparisonsByPlace } = context;
  const { ours, theirs } = diffTokens(change);
  const countMentions = (lines: readonly Line[]) =>
    Math.min(2, new Set(listTokens(lines).filter((word) => word.length > 1 && mentioned.has(word))).size);
  const countUses = (words: readonly string[]) => Math.min(...words.map((word) => usesByWord.get(word)?.length ?? 0));
  const mayBeMistyped = ours[0] && theirs[0] && !/^[A-Z]{2,4}$/.test(ours[0]);
  const comparisons = comparisonsByPlace.get(getPlace(change)) ?? [];
  const lacksSomething = (origin === 'sibling' ? ours : removed).length === 0;
  return [
    0.5 * countMentions([...removed, ...added]) + 0.3 * countMentions(listChangeAncestors(change)),
    // A mistyped word, unlike a constant such as UDP, is rarer than the intended one. It also stands out from more counterparts.
    mayBeMistyped ? 0.5 * Math.sign(countUses(theirs) - countUses(ours)) : 0,
    hasOtherCopy(change) && comparisons.length > 1 ? 0.5 : 0,
    // Of two sides, the one that lacks something is more often wrong, and so is the backup, which gets no traffic.
    lacksSomething ? 0.2 : 0,
    0.1 * (lab.nodes.findIndex(({ name }) => name === file.node) / lab.nodes.length),
  ];
}

/** Returns the words that only the removed lines have, and those that only the added ones have. */
function diffTokens({ removed, added }: LineChange) {
  return {
    ours: subtractLines(listTokens(removed), listTokens(added)),
    theirs: subtractLines(listTokens(added), listTokens(removed)),
  };
}

function listTokens(lines: readonly Line[]): string[] {
  return lines.flatMap(({ text }) => tokenize(text));
}

function listChangeAncestors({ removed, added, at }: LineChange): readonly Line[] {
  return listAncestors(removed[0] ?? added[0] ?? at);
}

function matchesAny(pattern: RegExp, lines: readonly Line[]): boolean {
  return lines.some(({ text }) => pattern.test(text));
}

function getPlace({ file, at }: LineChange): string {
  return `${file.node} ${file.name}:${at.number}`;
}

/** The usual request of a health check. Its removal only turns the check off, and the line itself tells nothing. */
const USUAL_CHECK_LINE = /^(path \/|status_code 200|option httpchk( (GET|HEAD))?( \/)?|http-check expect status 200)$/;

/** keepalived does not start a VRRP instance without this line, so its removal only makes a peer take over. */
const ROUTER_ID_LINE = /^virtual_router_id /;

/** Returns whether trying a change can show anything. Without a server, an instance or a whole block, a failure is only hidden. */
export function isTestable({ file, origin, at }: LineChange): boolean {
  const isEssential = [SERVER_LINE, USUAL_CHECK_LINE, ROUTER_ID_LINE].some((pattern) => pattern.test(at.text));
  const hidesFailure = isEssential || at.text.endsWith('{');
  return file.path.startsWith('/') && (origin !== 'default' || !hidesFailure);
}

function quote(lines: readonly Line[]): string {
  const texts = lines.slice(0, 4).map(({ text }) => maskCredentials(text));
  return `\`${texts.join(' ')}${lines.length > texts.length ? ' ...' : ''}\``;
}

/** Words a change as the cause of a failure, and as an instruction. */
export function describeLineChange(lineChange: LineChange): Suspect & { readonly change: string } {
  const { origin, file, at, removed, added, counterpart } = lineChange;
  const place = `${file.name}:${Math.max(1, at.number)}`;
  const originals = counterpart?.lines.filter(({ number }) => added.some((line) => line.number === number)) ?? [];
  const position = `${counterpart?.name}${added[0] ? `:${added[0].number}` : ''}`;
  const other = {
    previous: 'the old version',
    peer: `${counterpart?.node} (${position})`,
    sibling: `its sibling (${position})`,
    spelling: position,
    repair: '',
    default: '',
  }[origin];
  const blame = (text: string, change: string) =>
    ({ cause: 'line', node: file.node, text, change, source: formatSource(file, at) }) as const;
  if (removed.length === 0) {
    const text = `${file.name} lacks ${quote(added)} after line ${at.number}${other && `, which ${other} has`}`;
    return blame(text, `add ${quote(added)} after ${place}`);
  }
  const statement = `${place} has ${quote(removed)}`;
  const range = removed.length > 1 ? `${place}-${removed.at(-1)?.number}` : place;
  if (added.length === 0)
    return blame(counterpart ? `${statement}, which ${other} does not have there` : statement, `remove ${range}`);
  if (quote(removed) === quote(added) && counterpart)
    return blame(`${statement}, whose masked part differs from ${other}`, `make ${range} match ${other}`);
  const contrast = counterpart ? `, but ${other} has ${quote(originals)}` : ` instead of ${quote(added)}`;
  return blame(`${statement}${contrast}`, `change ${range} to ${quote(added)}`);
}

/** Returns where the user made a setting. */
export function findSourceLine(lab: Lab, suspect: Suspect): string | undefined {
  const { node, assignment } = suspect;
  if (!assignment) return findKeywordLine(lab, suspect, []);
  const known = (lab.sourceMap?.assignments ?? []).filter((one) => one.node === node);
  const matches = known.filter(({ name, value }) => name === assignment.name && value === assignment.value);
  const last = matches.at(-1);
  // In the files whose assignments are known, a line with similar words sets something else.
  const readFiles = known.map(({ file }) => file);
  if (!last) return findKeywordLine(lab, suspect, readFiles);
  // A sysctl keeps its last value, but several lines with one address may be about different devices or routes.
  const isAmbiguous = matches.length > 1 && ['address', 'gateway'].includes(assignment.name);
  return isAmbiguous ? undefined : `${last.file}:${last.line}  ${last.text}`;
}

/** Of the lines with a setting's keywords, returns the one most like it. */
function findKeywordLine(
  lab: Lab,
  { node: name, text, correction, setting, keywords: own, scope }: Suspect,
  skippedFiles: readonly string[],
): string | undefined {
  const node = lab.nodes.find((one) => one.name === name);
  const keywords =
    own ?? correction?.keywords ?? (setting?.value === undefined ? [] : [`${setting.keyword} ${setting.value}`]);
  if (!node || !keywords[0]) return undefined;
  // 10.0.0.1 is no part of 10.0.0.100.
  const hasWord = (line: string, word: string) =>
    /^\d+(\.\d+){3}$/.test(word) ? line.split(/[^\d.]+/).includes(word) : line.includes(word);
  const matches = (line: string) => keywords.every((word) => hasWord(line, word));
  const wanted = tokenize(text);
  const scoreOverlap = (text = '') => sum(tokenize(text).map((word) => (wanted.includes(word) ? 1 : -0.1)));
  const scoreLine = ({ text, parent }: Line) => scoreOverlap(text) + scoreOverlap(parent?.text) / 2;
  const files = listNodeTexts(lab, node).filter((file) => !skippedFiles.includes(file.name));
  const candidates = files.flatMap((file) => file.lines.flatMap((line) => (matches(line.text) ? { file, line } : [])));
  const isOfService = createServiceLineTest(lab, scope ? [scope] : []);
  const isOfInstance = (line: Line) => listAncestors(line).some(({ text }) => text === `vrrp_instance ${scope} {`);
  const inScope = candidates.filter(
    ({ file, line }) => isOfService({ file: file.name, line: line.number }) || isOfInstance(line),
  );
  const [best] = (inScope.length > 0 ? inScope : candidates)
    .reverse()
    .sort((a, b) => scoreLine(b.line) - scoreLine(a.line));
  if (best) return formatSource(best.file, best.line);
  return Object.entries(node.sysctls).some((entry) => matches(entry.join('=')))
    ? `The lab file sets it in \`sysctls\` of ${name}`
    : undefined;
}

export function formatSource({ name }: NodeText, { number, text }: Line): string {
  return `${name}:${number}  ${maskCredentials(text)}`;
}

/** Lists the changes of lines that the answers of the nodes suggest. */
export function listSuggestedChanges(lab: Lab, answers: readonly Suspect[]): readonly RankedChange[] {
  return listGroups(
    answers.filter(({ repair }) => repair),
    ({ node }) => node,
  ).flatMap(([{ node, repair }]) =>
    listNodeTexts(lab, getNode(lab, node)).flatMap((file) =>
      file.lines.flatMap((at): RankedChange | [] => {
        const text = repair ? at.text.replace(new RegExp(repair.pattern), repair.replacement) : at.text;
        const change = { file, at, removed: repair?.keepsLine ? [] : [at], added: [{ ...at, text }] };
        return text === at.text ? [] : { ...change, origin: 'repair', score: ORIGIN_SCORES.repair, isRelevant: true };
      }),
    ),
  );
}
