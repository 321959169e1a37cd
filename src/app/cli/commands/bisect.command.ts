import {
  booleanFlag,
  commonFlags,
  defineCommand,
  requiredArgument,
  requiredFlag,
  stringFlag,
  variadicArgument,
} from '../define-command.ts';

export const bisectCommand = defineCommand({
  name: 'bisect',
  summary: 'Find the commit of a program that broke a check',
  arguments: {
    lab: requiredArgument('<lab>', 'Lab name (a folder in labs/) or path to a lab file', 'lab'),
    command: variadicArgument('<command...>', 'Command that builds the program (after --)', 'command'),
  },
  flags: {
    check: requiredFlag('--check <id>', 'ID of the check to bisect, or `up` to test whether the lab starts'),
    good: requiredFlag('--good <revision>', 'Commit at which the check passes'),
    bad: requiredFlag('--bad <revision>', 'Later commit at which the check fails'),
    repo: stringFlag('--repo <dir>', 'Git repository of the program (default: current folder)', 'folder'),
    firstParent: booleanFlag('--first-parent', 'Follow only the first parent of merge commits'),
    ...commonFlags.lab(),
    allowOutside: commonFlags.allowOutside(),
    timeout: commonFlags.timeout(),
  },
  notes: [
    'The build command runs in the repository once per commit. A commit is skipped if the build fails or the check neither',
    'passes nor fails. The repository must have no uncommitted changes. Changes that a build makes to tracked files are',
    'discarded, and the original checkout is restored at the end. If interrupted, the last line shows how to resume.',
    'Exit codes: 0 commit found; 2 usage error; 3 commit not found; 130 interrupted.',
  ],
  examples: [
    'lab bisect vrrp --check failover.outage --good v2.2.8 --bad master --repo ~/keepalived --keepalived ~/keepalived/bin/keepalived -- make -j4',
    'lab bisect fnat-two-arm --driver dpvs --check fnat.toa --good v1.9.8 --bad master --repo ~/dpvs --dpvs ~/dpvs/bin -- make all install',
  ],
  run: async ({ lab, command }, options) => (await import('./bisect.ts')).runBisect(lab, command, options),
});
