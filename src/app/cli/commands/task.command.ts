import { defineCommand, optionalArgument } from '../define-command.ts';

export const taskCommand = defineCommand({
  name: 'task',
  summary: 'Run one task of a `lab test --on` job (called by a scheduler)',
  arguments: {
    action: optionalArgument(
      '[action]',
      'run (default): test a lab; preflight: check this machine for missing images; cleanup: remove leftover labs of the job',
    ),
  },
  flags: {},
  notes: [
    'LAB_JOB is the job printed by `lab test --on array`, or the path to a file containing it. The zero-based task index is read from',
    "LAB_TASK, JOB_COMPLETION_INDEX (Kubernetes), SLURM_ARRAY_TASK_ID or NOMAD_ALLOC_INDEX. With GitLab's `parallel`,",
    'CI_NODE_INDEX and CI_NODE_TOTAL are used. LAB_CAPTURES sets where full captures are saved: a folder,',
    'or an S3-compatible store: s3://BUCKET/PREFIX, with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL.',
    'The output is one JSON line per event. Use `lab report merge` to combine the output of all tasks into a report.',
    'Exit codes: 0 the task reached a verdict (even a failing one); 2 or 3 no verdict; 130 interrupted.',
  ],
  examples: ['lab task', 'lab task preflight', 'lab task cleanup'],
  run: async ({ action }) => (await import('./task.ts')).runTaskCommand(action),
});
