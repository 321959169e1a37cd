import { DRIVER_CHOICES } from '../../../core/model/keywords.ts';
import {
  booleanFlag,
  choiceFlag,
  commonFlags,
  countFlag,
  defineCommand,
  positiveIntegerFlag,
  regexFlag,
  repeatableFlag,
  shardFlag,
  stringFlag,
  variadicArgument,
} from '../define-command.ts';
import { parseAxis } from '../matrix.ts';
import { REMOTE_TARGETS, TASK_ENGINES } from './remote-targets.ts';

export const testCommand = defineCommand({
  name: 'test',
  summary: 'Run the checks and scenarios of one or more labs',
  arguments: {
    labs: variadicArgument(
      '[labs...]',
      'Lab names (folders in labs/), lab files, names of running labs, or the configuration files of one cluster',
      'lab or running lab',
    ),
  },
  flags: {
    all: booleanFlag('--all', 'Test all labs in ./labs, but skip those that need DPVS if no build is installed'),
    bundled: booleanFlag('--bundled', 'Like --all, but test the labs that come with lvslab'),
    strict: booleanFlag(
      '--strict',
      'Fail on statements that keepalived ignores without effect, and do not skip labs that need DPVS',
    ),
    jobs: positiveIntegerFlag(
      '-j, --jobs <n>',
      'Number of labs to test in parallel (default: based on CPUs and memory)',
    ),
    ...commonFlags.lab(),
    driver: choiceFlag(
      '--driver <driver>',
      'Load balancer for directors without `driver:`; `both` tests each lab with every driver that supports it',
      DRIVER_CHOICES,
    ),
    ...commonFlags.clock(),
    allowOutside: commonFlags.allowOutside(),
    json: commonFlags.json(),
    verbose: booleanFlag(
      '--verbose',
      'Show every check with its details, instead of one line for each step that passes',
    ),
    timeout: commonFlags.timeout(),
    report: stringFlag(
      '--report <dir>',
      'Save results, captures, logs, tables and report.html to this folder',
      'folder',
    ),
    summary: stringFlag(
      '--summary <file>',
      'Append a Markdown summary to this file (default: $GITHUB_STEP_SUMMARY, if set)',
      'file',
    ),
    watch: booleanFlag('--watch', 'Apply the changes and test again whenever a file of the lab is saved'),
    keep: booleanFlag('--keep', 'Leave the lab running afterwards'),
    bail: booleanFlag('--bail', 'Stop testing a lab after the first step with a failed check'),
    retries: countFlag(
      '--retries <n>',
      'Retry a lab up to n times if nothing failed but a stalled node made a check inconclusive',
    ),
    grep: regexFlag(
      '--grep <pattern>',
      'Run only steps where this regular expression matches "LAB STEP" or, for one of their checks, "LAB STEP ID SUBJECT"; labs with no match are omitted',
    ),
    shard: shardFlag('--shard <i/n>', 'Test only shard i of n (labs are split the same way on every machine)'),
    durations: stringFlag(
      '--durations <path>',
      'Balance shards using a report folder or durations.json (default: labs/durations.json, if present)',
      'file',
    ),
    matrix: repeatableFlag(
      '--matrix <axis=values>',
      'Test each lab with every combination of values (axes: kernel, driver, dpvs, qemu, keepalived, frr)',
      parseAxis,
    ),
    on: choiceFlag(
      '--on <where>',
      'Distribute labs across machines: on Docker Swarm, on the current `kubectl` cluster, or by printing an array job for another scheduler',
      REMOTE_TARGETS,
    ),
    engine: choiceFlag(
      '--engine <engine>',
      "With --on kubernetes: use a privileged engine in each pod (sidecar, the default) or the node's engine (socket)",
      TASK_ENGINES,
    ),
    dryRun: booleanFlag('--dry-run', 'With --on kubernetes: print the Indexed Job without applying it'),
    attach: stringFlag('--attach <job>', 'Attach to an existing job (add --on kubernetes for a Kubernetes job)'),
    captures: stringFlag(
      '--captures <where>',
      'With --on swarm or kubernetes: save full captures to a volume (Swarm), a volume claim (Kubernetes) or s3://BUCKET/PREFIX',
    ),
    repeat: positiveIntegerFlag('--repeat <n>', 'Test each lab n times; labs with mixed results are marked flaky'),
    untilFailure: booleanFlag('--until-failure', 'Repeat each lab until it fails (limit with --repeat)'),
    failFast: booleanFlag('--fail-fast', 'Start no more labs or runs after a failure'),
    lastFailed: booleanFlag('--last-failed', 'Test only labs that did not pass their last run from this folder'),
    failedIn: stringFlag('--failed-in <dir>', 'Test only labs that did not pass in this report folder', 'folder'),
  },
  notes: [
    'Exit codes: 0 all checks passed; 1 a check failed in any run;',
    '2 usage error, invalid lab file, or nothing to test; 3 nothing failed, but a lab cannot run on this host,',
    'a part of your files could not be tested, or a check was inconclusive; 130 interrupted.',
  ],
  examples: [
    'lab test fnat-keepalived',
    'lab test fnat-keepalived --report ./report',
    'lab test lb1/keepalived.conf lb2/keepalived.conf haproxy.cfg',
    'lab test fnat-keepalived --json',
    'lab test ./my/lab.yaml --watch',
    'lab test --all -j 4 --report ./report',
    'lab test fnat-two-arm fnat-keepalived --driver both',
    'lab test vrrp --grep "killed" --repeat 20',
    'lab test --all --shard 2/8 --durations ./earlier --report ./report',
    'lab test dr-one-arm --matrix qemu=5.10,6.1,6.12 --matrix keepalived=image,./keepalived',
    'lab test --last-failed',
    'lab test --bundled --on swarm --report ./report',
    'lab test --all --on array > job.json',
    'lab test --bundled --on kubernetes --report ./report',
  ],
  run: async ({ labs }, options) => (await import('./test.ts')).runTest(labs, options),
});
