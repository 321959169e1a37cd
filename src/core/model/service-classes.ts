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
export function isServiceContract({ kind }: Step): boolean {
  return kind === 'contract' || kind === 'alike-services';
}

/** Returns a lab in which each of these services is a class of its own. */
export function withSeparateClasses(lab: Lab, names: readonly string[]): Lab {
  if (!names.some((name) => isAlikeService(lab, name))) return lab;
  const remaining = Object.entries(lab.representatives ?? {}).filter(([name]) => !names.includes(name));
  return { ...lab, representatives: Object.fromEntries(remaining) };
}

/** Returns a lab with another scenario, which tests in full the services that its steps name. */
export function withScenario(lab: Lab, scenario: readonly Step[]): Lab {
  const listNames = (step: Step) => {
    if ('service' in step) return step.service;
    return step.kind === 'fault' ? (step.services ?? []) : [];
  };
  return { ...withSeparateClasses(lab, scenario.flatMap(listNames)), scenario };
}

/** Returns a lab whose derived scenario also has the contracts of these services. */
export function withServicesInFull(lab: Lab, names: readonly string[]): Lab {
  const divided = withSeparateClasses(lab, names);
  if (divided === lab) return lab;
  const otherSteps = lab.scenario.filter((step) => !isServiceContract(step));
  return { ...divided, scenario: [...listContractSteps(divided), ...otherSteps] };
}

/** Returns a lab in which another member stands for each class whose representative is among these failing services. */
export function withWorkingRepresentatives(lab: Lab, failing: readonly string[]): Lab {
  if (!lab.representatives || failing.length === 0) return lab;
  const members = Object.entries(lab.representatives);
  const orphans = members.filter(([name, own]) => failing.includes(own) && !failing.includes(name));
  // The last member of a class overwrites the earlier ones.
  const successors = new Map(orphans.map(([name, own]) => [own, name]));
  const reassigned = members.map(([name, own]) => [name, successors.get(own) ?? own] as const);
  return { ...lab, representatives: Object.fromEntries(reassigned.filter(([name, own]) => name !== own)) };
}
