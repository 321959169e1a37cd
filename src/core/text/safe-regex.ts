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
