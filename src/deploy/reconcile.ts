import { isDeepStrictEqual } from 'node:util';
import { LABEL } from '../core/model/docker-labels.ts';
import type { KernelName } from '../core/model/keywords.ts';
import type { Lab } from '../core/model/lab.ts';
import { getNode, requireDefined } from '../core/model/lookup.ts';
import type { LabNode } from '../core/model/node.ts';
import type { Container } from '../runtime/engine/engine.ts';
import { getContainerName, getFabricId, isFabric } from '../runtime/engine/labels.ts';
import type { KernelsByNode, LabDeployment, UnfinishedNodes } from './lab-state.ts';

/**
 * An engine operation and the reason for it. `target` is a node name, or a container name for a removal. `lock` starts
 * the fabric and takes the lab lock.
 */
export type PlanOperation = { readonly target: string; readonly cause: string } & (
  | { readonly op: 'create-fabric' | 'lock' | 'start' | 'kill' }
  | { readonly op: 'remove'; readonly id: string }
  | { readonly op: 'create'; readonly kernel: KernelName }
  | { readonly op: 'connect'; readonly nodes: readonly string[]; readonly bridges: boolean }
);

/** A sequence of stages. The operations within a stage may run in parallel. */
export type DeploymentPlan = readonly (readonly PlanOperation[])[];

/** Describes each difference between the running lab and the desired one. */
export function diffLabs(running: Lab, desired: Lab): readonly string[] {
  const changes: string[] = [];
  const compare = <T extends { name: string }>(
    kind: string,
    a: readonly T[],
    b: readonly T[],
    describe?: (before: T, after: T) => string,
  ) => {
    for (const name of new Set([...a, ...b].map((x) => x.name))) {
      const before = a.find((x) => x.name === name);
      const after = b.find((x) => x.name === name);
      if (!before) changes.push(`${kind} ${name} was added`);
      else if (!after) changes.push(`${kind} ${name} was removed`);
      else if (JSON.stringify(before) !== JSON.stringify(after))
        changes.push(`${kind} ${name} has changed${describe?.(before, after) ?? ''}`);
    }
  };
  compare('segment', running.segments, desired.segments);
  compare('node', running.nodes, desired.nodes, describeChangedFiles);
  compare('service', running.services, desired.services);
  compare('SNAT rule', running.snat, desired.snat);
  compare('vrrp instance', running.vrrp, desired.vrrp);
  compare('ospf domain', running.ospf, desired.ospf);
  compare('bgp domain', running.bgp ?? [], desired.bgp ?? []);
  if (JSON.stringify(running.timeouts) !== JSON.stringify(desired.timeouts)) changes.push('the timeouts have changed');
  if (JSON.stringify(running.builds) !== JSON.stringify(desired.builds)) changes.push('the custom builds have changed');
  if (JSON.stringify(running.scenario) !== JSON.stringify(desired.scenario)) changes.push('the scenario has changed');
  return changes;
}

/** Names a node's new or edited files in parentheses. Returns an empty string if there are none. */
function describeChangedFiles(before: LabNode, after: LabNode): string {
  const listFiles = (node: LabNode) =>
    [node.keepalived, node.routing?.file, node.tableManager?.file, node.setup, ...Object.values(node.files)].flatMap(
      (file) => file ?? [],
    );
  const changed = listFiles(after).filter((file) => !listFiles(before).some((old) => isDeepStrictEqual(old, file)));
  return changed.length > 0 ? ` (${changed.map((file) => file.path).join(', ')})` : '';
}

interface ReconcileOptions {
  /** Replaces the lab even if it could be repaired. */
  readonly recreate?: boolean;
  readonly unfinished?: UnfinishedNodes;
  /** The nodes that stay exited. */
  readonly kept?: readonly string[];
}

/**
 * Plans the operations needed to get a lab running, if any. Exited nodes are restarted and reconnected. Nodes whose
 * start-up was interrupted are recreated, because their state is unknown. If the fabric is not running, all links are
 * lost and the entire lab is recreated. Blank nodes are rebooted instead, so that their files stay.
 */
export function reconcile(
  lab: Lab,
  kernels: KernelsByNode,
  running: LabDeployment,
  options: ReconcileOptions = {},
): DeploymentPlan {
  const reason = getRecreateReason(running, options);
  if (reason === undefined) return planRepair(lab, kernels, running, options);
  const names = lab.nodes.map((n) => n.name);
  const fabric = { target: getContainerName(lab.name), cause: 'new' };
  if (!options.recreate && isRestartable(lab, running))
    return [
      names.map((target) => ({ op: 'kill', target, cause: reason })),
      [{ op: 'lock', ...fabric, cause: reason }],
      names.map((target) => ({ op: 'start', target, cause: reason })),
      [{ op: 'connect', ...fabric, nodes: names, bridges: true }],
    ];
  return omitEmptyStages([
    ...planRemoval(running.containers, reason),
    // Create the fabric first, so that everything else can be found and removed through it.
    [{ op: 'create-fabric', ...fabric }],
    [{ op: 'lock', ...fabric }, ...names.map((name) => planCreation(kernels, name, 'new'))],
    names.map((target) => ({ op: 'start', target, cause: 'new' })),
    [{ op: 'connect', ...fabric, nodes: names, bridges: true }],
  ]);
}

/** After a restart of the engine, blank nodes still have the user's files, so their containers are worth keeping. */
function isRestartable(lab: Lab, { fabric, nodes, lab: previous }: LabDeployment): boolean {
  const isComplete = lab.nodes.every(({ name, container }) => nodes.has(name) && !container);
  const isUnchanged = previous !== undefined && diffLabs(previous, lab).length === 0;
  return fabric?.state === 'exited' && lab.nodes.some(({ isBlank }) => isBlank) && isComplete && isUnchanged;
}

/** Plans the start of the nodes that a running fabric lacks. */
export function planRepair(lab: Lab, kernels: KernelsByNode, running: LabDeployment, options: ReconcileOptions = {}) {
  const { unfinished = [], kept = [] } = options;
  const names = lab.nodes.map((n) => n.name);
  const interrupted = names.filter((n) => unfinished.includes(n) && running.nodes.has(n));
  const exited = names.filter((n) => running.nodes.get(n)?.running === false && ![...interrupted, ...kept].includes(n));
  const absent = names.filter((n) => !running.nodes.has(n));
  const nodes = [...exited, ...absent, ...interrupted];
  const rebooted = interrupted.filter((name) => getNode(lab, name).isBlank);
  const replaced = interrupted.filter((name) => !rebooted.includes(name));
  const interruptedCause = 'start-up was interrupted';
  const connectCause = 'links were lost with the network namespaces';
  return omitEmptyStages([
    [
      ...findOrphans(lab, running).map((c) => planContainerRemoval(c, 'left over from another run')),
      ...rebooted.map((target) => ({ op: 'kill', target, cause: interruptedCause }) as const),
      ...replaced.flatMap((n) => running.nodes.get(n) ?? []).map((c) => planContainerRemoval(c, interruptedCause)),
    ],
    [
      ...absent.map((name) => planCreation(kernels, name, 'container is missing')),
      ...replaced.map((name) => planCreation(kernels, name, interruptedCause)),
    ],
    nodes.map((target) => ({ op: 'start', target, cause: exited.includes(target) ? 'container exited' : 'new' })),
    nodes.length > 0
      ? [{ op: 'connect', target: getContainerName(lab.name), nodes, bridges: false, cause: connectCause }]
      : [],
  ]);
}

function omitEmptyStages(plan: DeploymentPlan): DeploymentPlan {
  return plan.filter((stage) => stage.length > 0);
}

/** Returns why the lab must be recreated: '' if it does not exist yet, undefined if it can be reused. */
function getRecreateReason(running: LabDeployment, { recreate, unfinished }: ReconcileOptions): string | undefined {
  if (running.containers.length === 0) return '';
  if (recreate) return '--recreate';
  if (!running.fabric) return 'fabric container is missing';
  if (!running.fabric.running) return 'fabric container exited';
  if (!running.lab) return 'created by another version';
  if (running.nodes.size === 0 || unfinished === 'all') return 'start-up did not finish';
  return undefined;
}

/** Returns containers with the lab's name that belong to no existing fabric, or to a node that an interrupted edit added. */
function findOrphans(lab: Lab, running: LabDeployment): readonly Container[] {
  const isUnknownNode = (node = '') => node !== '' && !lab.nodes.some(({ name }) => name === node);
  return running.containers.filter((c) => getFabricId(c) !== running.fabric?.id || isUnknownNode(c.labels[LABEL.node]));
}

function planCreation(kernels: KernelsByNode, node: string, cause: string): PlanOperation {
  return { op: 'create', target: node, kernel: requireDefined(kernels.get(node), `kernel of ${node}`), cause };
}

function planContainerRemoval({ name, id }: Container, cause: string) {
  return { op: 'remove', target: name, id, cause } as const;
}

/**
 * Plans the removal of a lab's containers. The fabric goes last, because it identifies the nodes and they mount its
 * volume.
 */
export function planRemoval(containers: readonly Container[], cause = 'lab teardown') {
  const stages = [containers.filter((c) => !isFabric(c)), containers.filter(isFabric)];
  return stages.filter((stage) => stage.length > 0).map((stage) => stage.map((c) => planContainerRemoval(c, cause)));
}

/** Returns the targets that a plan starts. */
export function getStartedNodes(plan: DeploymentPlan): readonly string[] {
  return plan.flat().flatMap((op) => (op.op === 'start' ? [op.target] : []));
}

/** Formats the plan as text, one operation per line, for `--dry-run`. */
export function formatPlan(plan: DeploymentPlan): string {
  const format = (op: PlanOperation) =>
    `${op.op} ${op.target}${'kernel' in op ? ` kernel=${op.kernel}` : ''}${'nodes' in op ? ` ${op.nodes.join(',')}` : ''}${op.cause ? `  (${op.cause})` : ''}`;
  return plan.flatMap((stage, i) => stage.map((op) => `${i + 1} ${format(op)}`)).join('\n');
}

/** Returns the kernels for which a running lab's nodes were created. */
export function getRunningKernels(running: LabDeployment): KernelsByNode {
  return new Map([...running.nodes].map(([name, c]) => [name, c.labels[LABEL.kernel] as KernelName]));
}
