import { commandError, Failure } from '../../../core/errors/failure.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { inspectDeployment } from '../../../deploy/observe.ts';
import { buildGraph } from '../../../report/graph/graph.ts';
import { renderGraphSvg } from '../../../report/graph/svg.ts';
import { renderGraphMermaid, renderGraphText } from '../../../report/graph/text.ts';
import { print } from '../../../report/terminal/print.ts';
import { createDockerEngine } from '../../../runtime/engine/docker.ts';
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
    else print(renderGraphText(graph));
  },
});

/** Loads a lab from its file, falling back to a running lab of that name. */
export async function findLabDefinition(name: string, options: LabOptions): Promise<Lab> {
  try {
    return loadLab(name, options);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    const engine = createDockerEngine();
    const running = await inspectDeployment(engine, name)
      .catch(() => undefined)
      .finally(() => engine.close());
    if (running?.lab) return running.lab;
    throw error;
  }
}
