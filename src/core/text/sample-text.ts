import { matchWithTimeout } from './safe-regex.ts';

/** Returns a text that a regular expression matches, if one follows from its first alternative. */
export function findMatchingText(pattern: string): string | undefined {
  const classes: Readonly<Record<string, string>> = { d: '0', s: ' ', w: 'a', S: 'a', b: '' };
  const flagless = pattern.replace(/^\(\?i\)/, '');
  const text = flagless
    .replace(/\((?:\?:)?([^()|]*)[^()]*\)(\?)?/g, (_, first: string, optional) => (optional ? '' : first))
    .replace(/(?<!\\)\|.*/, '')
    .replace(/(\\.|\[[^\]]+\]|[^\\])([*?+]|\{(\d+)[\d,]*\})?/g, (_, atom: string, quantifier = '', count = '1') => {
      if (['*', '?'].includes(quantifier) || ['^', '$'].includes(atom)) return '';
      const [first = '', second = ''] = atom;
      return ((first === '\\' ? classes[second] : undefined) ?? (second || first)).repeat(Math.min(Number(count), 100));
    });
  try {
    const matches = matchWithTimeout(flagless, text);
    return matches.ok && matches.value && !text.includes('$') ? text : undefined;
  } catch {
    // JavaScript rejects some patterns that grep and PCRE accept.
    return undefined;
  }
}
