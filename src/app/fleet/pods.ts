import type { IPod } from 'kubernetes-models/v1';
import { type ObjectIdentity, TASK_CONTAINER } from './kubernetes-manifests.ts';

/** The fields of a Kubernetes Pod that are used here. */
export interface Pod {
  readonly metadata: NonNullable<IPod['metadata']> & ObjectIdentity;
  readonly spec: Pick<NonNullable<IPod['spec']>, 'nodeName'>;
  readonly status: NonNullable<IPod['status']>;
}

/** Returns the name of the node that a pod is scheduled on. */
export function getPodNodeName({ spec }: Pod): string {
  return spec.nodeName ?? 'no machine';
}

/** Returns whether the task container has started and may have produced output. */
export function hasTaskStarted({ status: { containerStatuses = [] } }: Pod): boolean {
  const state = containerStatuses.find((c) => c.name === TASK_CONTAINER)?.state;
  return state?.running !== undefined || state?.terminated !== undefined;
}

/** Returns whether a pod has finished or is being deleted. */
export function isPodFinished({ metadata, status }: Pod): boolean {
  return status.phase === 'Succeeded' || status.phase === 'Failed' || metadata.deletionTimestamp !== undefined;
}

/**
 * Returns whether a pod is stuck terminating: it was evicted from an unreachable node or is past its deletion deadline.
 */
export function isPodStranded({ metadata: { deletionTimestamp: deadline }, status }: Pod, nowMs: number): boolean {
  const isEvicted = status.conditions?.some((c) => c.reason === 'DeletionByTaintManager') ?? false;
  return deadline !== undefined && (isEvicted || Date.parse(deadline) < nowMs);
}

/** Returns why a pod has ended, as far as the cluster knows. */
export function getPodTerminationReason({ metadata, status }: Pod): string | undefined {
  return (
    status.message ?? status.reason ?? (metadata.deletionTimestamp === undefined ? undefined : 'the pod was terminated')
  );
}

/** Returns what a pending pod is waiting for: to be scheduled, or a dependency such as its image. */
export function getPodBlocker({
  status,
}: Pod): { readonly scheduling: string } | { readonly dependency: string } | undefined {
  const scheduled = status.conditions?.find((c) => c.type === 'PodScheduled');
  if (scheduled?.status === 'False') return { scheduling: scheduled.message ?? 'no node is available' };
  const containers = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
  const dependency = containers.map((c) => c.state?.waiting?.message).find((message) => message !== undefined);
  return dependency === undefined ? undefined : { dependency };
}

/** Parses an Indexed Job's index list, such as `1,3-5`. */
export function parseJobIndexes(listed = ''): ReadonlySet<number> {
  const indexes = listed.split(',').flatMap((part) => {
    const [from = Number.NaN, to = from] = part.split('-').map(Number);
    return part === '' ? [] : Array.from({ length: to - from + 1 }, (_, i) => from + i);
  });
  return new Set(indexes);
}
