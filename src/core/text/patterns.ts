import { runInNewContext } from 'node:vm';
import { fail, ok, type Result } from '../errors/result.ts';
import { requirePackage } from '../util/packages.ts';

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

const MAX_TEXT_LENGTH = 200;
/** The lowest character that a class such as `[^/]` may yield. Digits and letters come first, because any name or path can have them. */
const LOWEST_CHARACTERS = ['0', ' '];

/**
 * Returns a printable text without `$` that a regular expression matches, if one follows from the first of all alternatives and the
 * fewest repetitions.
 */
export function findMatchingText(pattern: string): string | undefined {
  const flagless = pattern.replace(/^\(\?i\)/, '');
  // A single dot is usually meant literally, as in `index.html`.
  const withLiteralDots = flagless.replaceAll(/(?<!\\)\.(?![*+?{])/g, '\\.');
  const isSuitable = (text: string) => {
    if (text.length > MAX_TEXT_LENGTH || /[$\p{Cc}]/u.test(text)) return false;
    const matches = matchWithTimeout(flagless, text);
    return matches.ok && matches.value;
  };
  const RandExp: typeof import('randexp') = requirePackage('randexp');
  const generateFrom = (lowest: string) => {
    const generator = new RandExp(withLiteralDots);
    generator.defaultRange.subtract(0, lowest.charCodeAt(0) - 1);
    let repetitions = 0;
    generator.randInt = (min) => {
      repetitions += min;
      if (repetitions > MAX_TEXT_LENGTH) throw new RangeError('too many repetitions');
      return min;
    };
    return generator.gen();
  };
  try {
    return LOWEST_CHARACTERS.map(generateFrom).find(isSuitable);
  } catch {
    // JavaScript also rejects some patterns that grep and PCRE accept.
    return undefined;
  }
}
