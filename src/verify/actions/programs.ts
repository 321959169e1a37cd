// Asks the programs on the nodes about their state.

import { type NodeProgramName, openProgram } from '../../deploy/reload.ts';
import { getReloader } from '../../programs/index.ts';
import type { Action } from './action.ts';

/** Lists those of the programs that are not running, each as "PROGRAM on NODE". */
export function createEndedProgramsAction(programs: readonly NodeProgramName[]): Action<readonly string[]> {
  return {
    name: 'read the state of the programs',
    async run(testbed) {
      const areRunning = await Promise.all(programs.map((target) => openProgram(testbed, target).isRunning()));
      return programs.filter((_, i) => !areRunning[i]).map(({ node, program }) => `${program} on ${node}`);
    },
  };
}

/** Describes the lines that a program removes and adds again when it is reloaded with an unchanged file. */
export function createRewritesAction(target: NodeProgramName): Action<readonly string[]> {
  return {
    name: 'ask what the reload rewrites',
    run: async (testbed) => (await getReloader(target.program).listRewrites?.(openProgram(testbed, target))) ?? [],
  };
}
