import type { KubernetesEngineMode } from '../fleet/kubernetes.ts';

/** The values of `lab test --on`. */
export const PLACES = ['swarm', 'kubernetes', 'array'] as const;

export type RemoteTarget = (typeof PLACES)[number];

/** The engine that a Kubernetes task uses: a privileged sidecar in its pod, or the node's socket. */
export const ENGINES = ['sidecar', 'socket'] as const satisfies readonly KubernetesEngineMode[];

const FOLLOWED = ['--on swarm', '--on kubernetes', '--attach'] as const;

/** The modes in which each `lab test` flag is valid. The empty string is a local run. */
export const FITS = {
  engine: ['--on kubernetes'],
  dryRun: ['--on kubernetes'],
  captures: ['--on swarm', '--on kubernetes'],
  jobs: ['', '--on swarm', '--on kubernetes'],
  report: ['', ...FOLLOWED],
  json: ['', ...FOLLOWED],
  summary: ['', ...FOLLOWED],
} as const;

/** Converts an option key to its flag: `dryRun` becomes `--dry-run`. */
export function flagText(name: string): string {
  return `--${name.replaceAll(/[A-Z]/g, (c) => `-${c.toLowerCase()}`)}`;
}
