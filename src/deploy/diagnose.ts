import type { LabDeployment, UnfinishedNodes } from './lab-state.ts';

/** A broken part of a lab, and how to repair it. */
export interface DeploymentProblem {
  readonly problem: string;
  readonly fix: string;
}

/** Returns the `lab up` command line that reproduces a running lab. */
export function formatUpCommand({ name, lab }: Pick<LabDeployment, 'name' | 'lab'>): string {
  const file = lab?.from ?? lab?.lab ?? name;
  return `lab up ${/[^\w./-]/.test(file) ? JSON.stringify(file) : file}${lab && lab.lab !== name ? ` --name ${name}` : ''}`;
}

/** Lists the problems of a deployed lab, most severe first, based on its containers and any interrupted start-up. */
export function findDeploymentProblems(
  running: LabDeployment,
  unfinished: UnfinishedNodes = [],
): readonly DeploymentProblem[] {
  const { name, lab, fabric } = running;
  const up = `\`${formatUpCommand(running)}\``;
  const recreateHint = `run ${up} to recreate the lab, or \`lab down ${name}\` to remove it`;
  if (!fabric) return [{ problem: 'its fabric container was removed, so all links are down', fix: recreateHint }];
  if (!lab) return [{ problem: 'it was created by another version of lvslab', fix: recreateHint }];
  if (fabric.state === 'exited' || fabric.state === 'removing')
    return [{ problem: 'its fabric container has exited, so all links are down', fix: recreateHint }];
  if (unfinished === 'all')
    return [
      {
        problem: `its start-up did not finish: ${running.createdBy ?? 'a process'} started it and then exited`,
        fix: recreateHint,
      },
    ];
  return lab.nodes.flatMap((n): DeploymentProblem[] => {
    const container = running.nodes.get(n.name);
    if (!container)
      return [{ problem: `the container of node ${n.name} was removed`, fix: `run ${up} to recreate it` }];
    if (unfinished.includes(n.name))
      return [{ problem: `node ${n.name} was interrupted during start-up`, fix: `run ${up} to recreate it` }];
    if (container.running) return [];
    return [
      {
        problem: `node ${n.name} is not running`,
        fix: `run \`lab heal ${name}\` if a fault is active, otherwise ${up}; \`lab logs ${name} ${n.name}\` shows its last output`,
      },
    ];
  });
}
