import type { KubernetesEngineMode } from '../../fleet/kubernetes-manifests.ts';

/** The values of `lab test --on`. */
export const REMOTE_TARGETS = ['swarm', 'kubernetes', 'array'] as const;

export type RemoteTarget = (typeof REMOTE_TARGETS)[number];

/** The engine that a Kubernetes task uses: a privileged sidecar in its pod, or the node's socket. */
export const TASK_ENGINES = ['sidecar', 'socket'] as const satisfies readonly KubernetesEngineMode[];

const ATTACHED_MODES = ['--on swarm', '--on kubernetes', '--attach'] as const;

/** The modes in which each `lab test` flag is valid. The empty string is a local run. */
export const MODES_BY_FLAG = {
  engine: ['--on kubernetes'],
  dryRun: ['--on kubernetes'],
  captures: ['--on swarm', '--on kubernetes'],
  strict: ['', '--on swarm', '--on kubernetes', '--on array'],
  jobs: ['', '--on swarm', '--on kubernetes'],
  report: ['', ...ATTACHED_MODES],
  json: ['', ...ATTACHED_MODES],
  summary: ['', ...ATTACHED_MODES],
} as const;

/** Converts an option key to its flag: `dryRun` becomes `--dry-run`. */
export function toFlagName(name: string): string {
  return `--${name.replaceAll(/[A-Z]/g, (c) => `-${c.toLowerCase()}`)}`;
}
