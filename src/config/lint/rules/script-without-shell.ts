import type { LintRule } from '../rule.ts';

/** A pipe, list or redirection outside single quotes. */
const SHELL_OPERATOR = /\|\|?|&&|;|\s\d?[<>]/;

export const scriptWithoutShellRule: LintRule = {
  id: 'script-without-shell',
  title: 'shell syntax in a tracked script or a MISC_CHECK',
  reason:
    'keepalived runs the first word of a script with the other words as its arguments, without a shell. In `netstat -ltn | grep :5432`, grep never runs and only the exit code of netstat counts, so the check may never fail. *Evidence:* with keepalived 2.3.3, that script succeeds while nothing listens on the port.',
  fix: 'Move the command to a script file, or write `script "/usr/bin/sh -c \'COMMAND\'"`.',
  find: ({ configs }) =>
    [...configs].flatMap(([node, { trackers, programs }]) => {
      const scripts = [
        ...[...trackers.values()].flatMap(({ kind, name, target, location }) =>
          kind === 'script' ? { subject: `script "${name}"`, target, location } : [],
        ),
        ...programs.flatMap(({ statement: { tokens, location } }) =>
          tokens[0] === 'misc_path' ? { subject: 'misc_path', target: tokens.slice(1).join(' '), location } : [],
        ),
      ];
      return scripts.flatMap(({ subject, target, location }) => {
        const [operator] = SHELL_OPERATOR.exec(target.replaceAll(/'[^']*'|"[^"]*"/g, '')) ?? [];
        // keepalived falls back to a shell if the first word is not a program.
        if (operator === undefined || !/^[\w/.-]+\s/.test(target)) return [];
        const message = `${subject} on ${node} runs without a shell, so "${operator.trim()}" and what follows are only arguments: the result may be wrong`;
        return { location: { configLine: location }, message };
      });
    }),
};
