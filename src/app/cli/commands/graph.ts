import { commandError, Failure } from '../../../core/errors/failure.ts';
import { ignoreObservationError } from '../../../core/errors/observation-error.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getRoutingDomains } from '../../../core/model/lookup.ts';
import { hasUnreadNodes } from '../../../core/model/machine.ts';
import { LabExecutor } from '../../../deploy/lab-executor.ts';
import { isLabRunning } from '../../../deploy/lab-state.ts';
import { inspectDeployment } from '../../../deploy/observe.ts';
import { buildGraph } from '../../../report/graph/graph.ts';
import { renderGraphSvg } from '../../../report/graph/svg.ts';
import { renderGraphMermaid, renderGraphText } from '../../../report/graph/text.ts';
import { getTerminalColumns } from '../../../report/terminal/format.ts';
import { print } from '../../../report/terminal/print.ts';
import { createDockerEngine } from '../../../runtime/engine/docker.ts';
import { discoverMachines } from '../../../verify/actions/discover-machines.ts';
import { withObservedRoutes } from '../../../verify/analysis/routes.ts';
import { readRoutes } from '../../../verify/collect/monitors.ts';
import { type LabOptions, loadLab } from '../../library/load-lab.ts';
import { commonArguments, commonFlags, defineCommand, flag } from '../define-command.ts';
import { getCurrentLab } from '../select.ts';

/** `lab graph`: draws a lab from its file, or the running lab if no file has that name. */
export const graphCommand = defineCommand({
  arguments: { lab: commonArguments.lab },
  flags: {
    svg: flag('--svg', 'Output SVG'),
    mermaid: flag('--mermaid', 'Output a Mermaid flowchart'),
    ...commonFlags.driver(),
    allowOutside: commonFlags.allowOutside(),
  },
  examples: ['lab graph dr-two-arm', 'lab graph dr-two-arm --svg > dr-two-arm.svg', 'lab graph dr-two-arm --mermaid'],
  async run({ lab = getCurrentLab() }, options) {
    if (options.svg && options.mermaid) throw commandError('--svg and --mermaid cannot be used together');
    const graph = buildGraph(await findLabDefinition(lab, options));
    if (options.svg) print(renderGraphSvg(graph));
    else if (options.mermaid) print(renderGraphMermaid(graph));
    else print(renderGraphText(graph, getTerminalColumns()));
  },
});

/** Returns the running lab of a name, with its routes and what runs on its blank nodes. Undefined if the engine has none, or cannot be reached. */
async function findRunningLab(name: string): Promise<Lab | undefined> {
  const engine = createDockerEngine();
  try {
    const running = await inspectDeployment(engine, name).catch(() => undefined);
    if (!running || !isLabRunning(running)) return running?.lab;
    const executor = new LabExecutor(engine, running, new AbortController().signal);
    const lab = (await discoverMachines(executor).catch(ignoreObservationError)) ?? running.lab;
    return withObservedRoutes(lab, await readRoutes(executor, lab));
  } finally {
    engine.close();
  }
}

/** Loads a lab from its file. A running lab of that name takes its place if there is no file, or if it has blank nodes. */
export async function findLabDefinition(name: string, options: LabOptions): Promise<Lab> {
  let lab: Lab;
  try {
    lab = loadLab(name, options);
  } catch (error) {
    const running = error instanceof Failure ? await findRunningLab(name) : undefined;
    if (running) return running;
    throw error;
  }
  if (hasUnreadNodes(lab)) return (await findRunningLab(lab.name)) ?? lab;
  const running = getRoutingDomains(lab).length > 0 ? await findRunningLab(lab.name) : undefined;
  // The routes of an earlier version of the file may not fit its wiring.
  const describeWiring = (one: Lab) => JSON.stringify(getRoutingDomains(one).map(({ adjacencies }) => adjacencies));
  if (!running?.observedRoutes || describeWiring(running) !== describeWiring(lab)) return lab;
  return { ...lab, observedRoutes: running.observedRoutes };
}
