import type { KernelName } from '../core/model/keywords.ts';
import type { Lab } from '../core/model/lab.ts';
import type { Container } from '../runtime/engine/engine.ts';

/** Nodes whose creation or start-up was interrupted, or `all` if the creation of the lab itself was. */
export type UnfinishedNodes = 'all' | readonly string[];

/** The kernel of each node, by name. */
export type KernelsByNode = ReadonlyMap<string, KernelName>;

/** The containers of a lab, as reported by the engine. */
export interface LabDeployment {
  readonly name: string;
  /** Absent if its fabric container is gone, or was created by a version whose definition this one cannot read. */
  readonly lab?: Lab | undefined;
  /** The container that holds the lab's network segments and its definition. */
  readonly fabric?: Container | undefined;
  /** The container that holds the definition, if the lab has been edited since it started. */
  readonly revision?: Container | undefined;
  /** A description of the process that created the fabric. */
  readonly createdBy?: string | undefined;
  /** The nodes that belong to the fabric, by name. */
  readonly nodes: ReadonlyMap<string, Container>;
  /** All its containers, including the fabric. */
  readonly containers: readonly Container[];
}

/** A running lab that can be examined: its definition and its fabric exist. */
export interface RunningLab extends LabDeployment {
  readonly lab: Lab;
  readonly fabric: Container;
}

/** Returns whether a lab has a definition, and its fabric is running. */
export function isLabRunning(deployment: LabDeployment): deployment is RunningLab {
  return deployment.lab !== undefined && deployment.fabric?.running === true;
}
