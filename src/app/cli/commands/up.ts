import { startLab } from '../../../deploy/faults/start.ts';
import { createTakenDownFailure, isBeingTakenDown, planUp, takeDown } from '../../../deploy/lifecycle.ts';
import { formatPlan } from '../../../deploy/reconcile.ts';
import { print } from '../../../report/terminal/print.ts';
import { waitForFirstResponses } from '../../../verify/actions/first-response.ts';
import { type LabOptions, loadLab } from '../../library/load-lab.ts';
import { withSession } from '../session.ts';

export interface UpCommandOptions extends LabOptions {
  readonly recreate?: boolean;
  readonly dryRun?: boolean;
  /** If false, return as soon as the nodes are ready, without waiting for the services. */
  readonly wait: boolean;
  readonly timeout: number;
}

/** `lab up`: starts a lab, or the missing parts of it. */
export async function runUp(argument: string, options: UpCommandOptions): Promise<number> {
  const lab = loadLab(argument, options, { printWarnings: true });
  await withSession({}, async ({ engine, emit, signal }) => {
    const upOptions = { emit, signal, recreate: options.recreate ?? false, bootTimeoutMs: options.timeout };
    if (options.dryRun) {
      const plan = await planUp(engine, lab, upOptions);
      print(plan.length === 0 ? 'nothing to do' : formatPlan(plan));
      return;
    }
    const { outcome, running } = await startLab(engine, lab, upOptions);
    if (outcome === 'unchanged' || !options.wait) return;
    try {
      await waitForFirstResponses(engine, running, emit, signal);
    } catch (error) {
      const fabric = running.fabric.id;
      if (signal.aborted && outcome === 'created') await takeDown(engine, lab.name, emit, fabric);
      const nodes = [...running.nodes.values()].map((c) => c.id);
      if (!signal.aborted && (await isBeingTakenDown(engine, lab.name, fabric, nodes, error)))
        throw createTakenDownFailure(lab.name, 'started');
      throw error;
    }
  });
  return 0;
}
