import { runInNewContext } from 'node:vm';
import { fail, ok, type Result } from '../errors/result.ts';

/** Guards against catastrophic backtracking. */
const MATCH_TIMEOUT_MS = 2000;

/**
 * Tests text against a regular expression from a lab file, in multiline mode. Fails on timeout, because a slow match
 * would block the entire process, including signal handling.
 */
export function matchWithTimeout(expression: string, text: string): Result<boolean, string> {
  const search = 'new RegExp(expression, "m").test(text)';
  try {
    return ok(runInNewContext(search, { expression, text }, { timeout: MATCH_TIMEOUT_MS }) === true);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
    return fail(
      `matching /${expression}/ took more than ${MATCH_TIMEOUT_MS / 1000} s; rewrite it without nested quantifiers`,
    );
  }
}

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
