// Finds a condition that no request can meet. Terms that follow each other must all hold (configuration manual for 3.0, §7.2).

import { findLines, type Section } from './sections.ts';

/** The criteria that compare a part of a request which has only one value. */
const CRITERIA: readonly (readonly [pattern: RegExp, part: string])[] = [
  [/^(req\.)?hdr(_beg)?\(host\)$/i, 'host name'],
  [/^path(_beg)?$/, 'path'],
  [/^method$/, 'method'],
];

/** A text that an ACL accepts, in lower case. */
interface Pattern {
  readonly part: string;
  readonly text: string;
  readonly isPrefix: boolean;
}

/** A term of a condition. It holds if any of its patterns matches. */
interface Term {
  readonly text: string;
  readonly part: string;
  readonly patterns: readonly Pattern[];
}

/** Returns nothing for an ACL with another criterion or flag, or with a variable. */
function readPatterns([criterion = '', ...words]: readonly string[]): readonly Pattern[] {
  const [, part] = CRITERIA.find(([pattern]) => pattern.test(criterion)) ?? [];
  const texts = words.filter((word) => word !== '-i');
  if (part === undefined || texts.some((text) => /^-|\$/.test(text))) return [];
  const isPrefix = criterion.includes('_beg');
  return texts.map((text) => ({ part, text: text.toLowerCase(), isPrefix }));
}

/** Returns undefined unless all that the term accepts is known. A name stands for every ACL that has it. */
function readTerm(section: Section, text: string): Term | undefined {
  const named = findLines(section, /^acl /).flatMap(([, name, ...acl]) => (name === text ? [acl] : []));
  const acls = text.startsWith('{') ? [text.split(' ').slice(1, -1)] : named;
  const lists = acls.map(readPatterns);
  const patterns = lists.flat();
  const part = patterns[0]?.part;
  const isKnown = lists.every((list) => list.length > 0) && patterns.every((pattern) => pattern.part === part);
  return part !== undefined && isKnown ? { text, part, patterns } : undefined;
}

function covers(pattern: Pattern, { text }: Pattern): boolean {
  return pattern.isPrefix ? text.startsWith(pattern.text) : text === pattern.text;
}

function excludes(first: Term, second: Term): boolean {
  const overlaps = first.patterns.some((a) => second.patterns.some((b) => covers(a, b) || covers(b, a)));
  return first.part === second.part && !overlaps;
}

/** Names two terms of the condition after `if` that exclude each other, with the fix. */
export function explainContradiction(section: Section, condition: readonly string[]): string | undefined {
  // A negated term keeps its `!`, and is therefore not known.
  const texts: readonly string[] = condition.join(' ').match(/(! ?)?(\{ .*? \}|\S+)/g) ?? [];
  if (texts.some((text) => /^(\|\||or)$/i.test(text))) return undefined;
  const terms = texts.flatMap((text) => readTerm(section, text) ?? []);
  // `||` would also free one of the two from the other terms, which may restrict the clients.
  const advice = texts.length === 2 ? 'put `||` between them' : 'write a rule for each, with the other terms,';
  for (const first of terms) {
    const second = terms.find((other) => excludes(first, other));
    if (second)
      return `needs both \`${first.text}\` and \`${second.text}\`, but no ${first.part} matches both; ${advice} to accept either`;
  }
  return undefined;
}
