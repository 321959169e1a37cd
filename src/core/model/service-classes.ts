// In a large cluster, one service of each class is tested in full. The others, its alike services, are checked together.

import type { Lab } from './lab.ts';
import { listServices } from './lookup.ts';
import type { Service } from './service.ts';
import type { Step } from './step.ts';

/** The subject of a check that covers all alike services. */
export const ALIKE_SERVICES = 'alike services';

/** Returns the name of the service that is tested in full in place of this one, which may be itself. */
export function getRepresentative({ representatives = {} }: Lab, name: string): string {
  return Object.hasOwn(representatives, name) ? (representatives[name] ?? name) : name;
}

export function isAlikeService(lab: Lab, name: string): boolean {
  return getRepresentative(lab, name) !== name;
}

export function listAlikeServices(lab: Lab): readonly Service[] {
  return listServices(lab).filter(({ name }) => isAlikeService(lab, name));
}

/** Lists the steps that check every service of a healthy lab. */
export function listContractSteps(lab: Lab): readonly Step[] {
  const ownContracts = listServices(lab)
    .filter(({ name }) => !isAlikeService(lab, name))
    .map(({ name }): Step => ({ kind: 'contract', service: name }));
  return listAlikeServices(lab).length > 0 ? [...ownContracts, { kind: 'alike-services' }] : ownContracts;
}

/** Returns whether a step checks services of a healthy lab, as those of `listContractSteps` do. */
export function isServiceStep({ kind }: Step): boolean {
  return kind === 'contract' || kind === 'alike-services';
}

/** Counts the services that a representative stands for, itself included. */
export function countClassMembers(lab: Lab, representative: string): number {
  return 1 + Object.values(lab.representatives ?? {}).filter((name) => name === representative).length;
}

/** Returns a lab whose derived scenario tests these services in full too. */
export function withOwnClasses(lab: Lab, names: readonly string[]): Lab {
  if (!names.some((name) => isAlikeService(lab, name))) return lab;
  const remaining = Object.entries(lab.representatives ?? {}).filter(([name]) => !names.includes(name));
  const divided = { ...lab, representatives: Object.fromEntries(remaining) };
  const otherSteps = lab.scenario.filter((step) => !isServiceStep(step));
  return { ...divided, scenario: [...listContractSteps(divided), ...otherSteps] };
}
