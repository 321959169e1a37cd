import type { Refused } from '../import/notes.ts';
import type { Rule } from './rule.ts';

/** Creates a `find` function for the keywords that keepalived rejects for a given reason. */
function refused(why: Refused): Rule['find'] {
  return (subject) =>
    subject.refused.filter((r) => r.why === why).map(({ place, text }) => ({ at: { place }, message: text }));
}

export const secondWord: Rule = {
  id: 'multiple-keywords',
  title: 'two words on one line of keepalived.conf',
  why: 'A line has one word with its values; braces begin new ones. keepalived takes what follows for further values, and passes it over without a complaint: `TCP_CHECK { connect_timeout 1 connect_port 80 }` sets no port. *Evidence:* keepalived 2.3.3 lists the check with the port of the real server.',
  instead: 'Give each word a line of its own.',
  find: refused('second'),
};

export const unknownWord: Rule = {
  id: 'unknown-keyword',
  title: 'a word that its block does not have',
  why: 'keepalived knows each word in certain blocks only, and passes over a block whose name it does not know, with all that is in it. Its own check of the file complains, and the director does not come up. In place of a scheduler or a forwarding method that it does not know it takes the standard one: `rr` is known in small letters only, `DR` in capitals (check_parser.c).',
  instead: 'Write the word as keepalived.conf(5) has it in this block.',
  find: refused('unknown'),
};
