import type { KeywordRejection } from '../../keepalived/notes.ts';
import type { LintRule } from '../rule.ts';

/** Creates a `find` function for the keywords that keepalived rejects for a given reason. */
function createKeywordFinder(reason: KeywordRejection): LintRule['find'] {
  return (subject) =>
    subject.rejectedKeywords
      .filter((r) => r.reason === reason)
      .map(({ location, text }) => ({ location: { configLine: location }, message: text }));
}

export const multipleKeywordsRule: LintRule = {
  id: 'multiple-keywords',
  title: 'two keywords on one line of keepalived.conf',
  reason:
    'Each line holds one keyword and its values, and a brace starts a new line. keepalived treats a second keyword as extra values and silently ignores it: `TCP_CHECK { connect_timeout 1 connect_port 80 }` does not set a port. *Evidence:* keepalived 2.3.3 lists the check with the port of the real server.',
  fix: 'Put each keyword on a separate line.',
  find: createKeywordFinder('multiple'),
};

export const unknownKeywordRule: LintRule = {
  id: 'unknown-keyword',
  title: 'a keyword that is not valid in its block',
  reason:
    'keepalived accepts each keyword only in certain blocks, and skips an unknown block entirely. Its configuration test then fails, and the director does not start. An unknown scheduler or forwarding method falls back to the default, and both are case-sensitive: `rr` must be lower case and `DR` upper case (check_parser.c).',
  fix: 'Use the keyword as documented for this block in keepalived.conf(5).',
  find: createKeywordFinder('unknown'),
};
