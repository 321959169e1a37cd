import { maybe, verb } from './verb.ts';

export const task = verb({
  name: 'task',
  summary: 'do one task of a job (`lab test --on`), as a scheduler calls it, and print what comes of it',
  arguments: {
    work: maybe(
      '[work]',
      'run (default): test a lab; preflight: tell what this machine lacks; cleanup: remove what the job left',
    ),
  },
  flags: {},
  notes: [
    'LAB_JOB holds the job that `lab test --on array` prints, or names a file with it. Which task it is, from 0, is in',
    'LAB_TASK, JOB_COMPLETION_INDEX (Kubernetes), SLURM_ARRAY_TASK_ID or NOMAD_ALLOC_INDEX; with GitLab’s `parallel`,',
    'CI_NODE_INDEX of CI_NODE_TOTAL. LAB_CAPTURES names a folder in which whole captures are kept,',
    'or an S3-compatible store: s3://BUCKET/PREFIX, with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL.',
    'It prints a line of JSON for each thing that happens; `lab report merge` makes a report of the outputs of all tasks.',
    'Exit codes: 0 if the task has a verdict, whatever it is; 2 or 3 if it has none, 130 if it was interrupted.',
  ],
  examples: ['lab task', 'lab task preflight', 'lab task cleanup'],
  run: async ({ work }) => (await import('./task.ts')).task(work),
});
