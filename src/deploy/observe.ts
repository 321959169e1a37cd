import { Failure } from '../core/errors/failure.ts';
import { LABEL } from '../core/model/docker-labels.ts';
import type { Lab } from '../core/model/lab.ts';
import { pluralize } from '../core/text/pluralize.ts';
import type { Container, Engine } from '../runtime/engine/engine.ts';
import { APPLICATION_KIND, getFabricId, HELPER_KIND, isFabric, unpackLab } from '../runtime/engine/labels.ts';
import { findDeploymentProblems } from './diagnose.ts';
import type { LabDeployment, RunningLab } from './lab-state.ts';

function toDeployment(name: string, containers: readonly Container[]): LabDeployment {
  const fabric = containers.find(isFabric);
  const getRevision = ({ labels }: Container) => Number(labels[LABEL.revision] ?? 0);
  const [revision] = containers
    .filter((c) => getRevision(c) > 0 && getFabricId(c) === fabric?.id)
    .sort((a, b) => getRevision(b) - getRevision(a));
  const definition = (revision ?? fabric)?.labels[LABEL.definition];
  const createdBy = fabric?.labels[LABEL.createdBy];
  const lab = definition === undefined || createdBy === undefined ? undefined : readDefinition(definition);
  const nodeContainers = containers.filter(
    (c) =>
      c !== fabric &&
      ![APPLICATION_KIND, HELPER_KIND].includes(c.labels[LABEL.kind] ?? '') &&
      (!fabric || getFabricId(c) === fabric.id),
  );
  const nodes = new Map(nodeContainers.map((c) => [c.labels[LABEL.node] ?? c.name, c]));
  return {
    name,
    containers,
    nodes,
    ...(lab ? { lab } : {}),
    ...(fabric ? { fabric } : {}),
    ...(revision ? { revision } : {}),
    ...(createdBy === undefined ? {} : { createdBy }),
  };
}

function readDefinition(text: string): Lab | undefined {
  try {
    return unpackLab(text);
  } catch {
    return undefined;
  }
}

/** Summarizes a lab's state: `running`, `broken` or `3 of 5 nodes`. */
export function describeDeploymentState({ lab, fabric, nodes }: LabDeployment): string {
  if (!lab || !fabric?.running) return 'broken';
  const runningCount = lab.nodes.filter((n) => nodes.get(n.name)?.running).length;
  return runningCount === lab.nodes.length ? 'running' : `${runningCount} of ${pluralize(lab.nodes.length, 'node')}`;
}

/** Returns the current state of a lab. If it is not deployed, the container list is empty. */
export async function inspectDeployment(engine: Engine, name: string): Promise<LabDeployment> {
  return toDeployment(name, await engine.list(`${LABEL.lab}=${name}`));
}

/** Returns every lab in the engine, by name. */
export async function listDeployments(engine: Engine): Promise<readonly LabDeployment[]> {
  const byName = new Map<string, Container[]>();
  for (const c of await engine.list(LABEL.lab)) {
    const name = c.labels[LABEL.lab] ?? '';
    byName.set(name, [...(byName.get(name) ?? []), c]);
  }
  return [...byName]
    .map(([name, containers]) => toDeployment(name, containers))
    .sort((a, b) => a.name.localeCompare(b.name));
}

/**
 * Returns a running lab by name.
 * @throws Failure if it is broken or not running, suggesting a similar name.
 */
export async function requireRunningLab(engine: Engine, name: string): Promise<RunningLab> {
  const running = await inspectDeployment(engine, name);
  const { lab, fabric } = running;
  if (lab && fabric) return { ...running, lab, fabric };
  if (running.containers.length > 0) {
    const [worst] = findDeploymentProblems(running);
    throw new Failure('lab-broken', { name, description: worst?.problem, hint: worst?.fix });
  }
  throw new Failure('lab-not-running', { name, running: (await listDeployments(engine)).map((r) => r.name) });
}

/**
 * Returns the container of a node.
 * @throws Failure if there is none, suggesting a similar name.
 */
export async function requireNodeContainer(running: RunningLab, node: string): Promise<Container> {
  const container = running.nodes.get(node);
  if (container) return container;
  const names = running.lab.nodes.map((n) => n.name);
  if (names.includes(node)) throw new Failure('node-gone', { lab: running.name, node });
  throw new Failure('no-node', { lab: running.name, node, nodes: names });
}
