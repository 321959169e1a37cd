import type { Running, Unfinished } from './lab-state.ts';

/** A broken part of a lab, and how to repair it. */
export interface Broken {
  readonly problem: string;
  readonly fix: string;
}

/** Returns the `lab up` command line that reproduces a running lab. */
export function upCommand({ name, lab }: Pick<Running, 'name' | 'lab'>): string {
  const file = lab?.from ?? lab?.lab ?? name;
  return `lab up ${/[^\w./-]/.test(file) ? JSON.stringify(file) : file}${lab && lab.lab !== name ? ` --name ${name}` : ''}`;
}

/** Lists the problems of a deployed lab, most severe first, based on its containers and any interrupted start-up. */
export function brokenOf(running: Running, unfinished: Unfinished = []): readonly Broken[] {
  const { name, lab, fabric } = running;
  const up = `\`${upCommand(running)}\``;
  const over = `${up} starts the lab over, \`lab down ${name}\` removes what is left`;
  if (!fabric) return [{ problem: 'its fabric is gone, and its wires with it', fix: over }];
  if (!lab) return [{ problem: 'it was created by another version of lvslab', fix: over }];
  if (fabric.state === 'ended' || fabric.state === 'going')
    return [{ problem: 'its fabric has ended, and its wires with it', fix: over }];
  if (unfinished === 'all')
    return [{ problem: `it was never finished: ${running.by ?? 'a process'} started it, and has ended`, fix: over }];
  return lab.nodes.flatMap((n): Broken[] => {
    const container = running.nodes.get(n.name);
    if (!container)
      return [{ problem: `node ${n.name} is gone: its container was removed`, fix: `${up} recreates it` }];
    if (unfinished.includes(n.name))
      return [{ problem: `the start of node ${n.name} was interrupted`, fix: `${up} recreates it` }];
    if (container.running) return [];
    return [
      {
        problem: `node ${n.name} is not running`,
        fix: `\`lab heal ${name}\` if a fault is active, else ${up}; \`lab logs ${name} ${n.name}\` shows its last output`,
      },
    ];
  });
}
