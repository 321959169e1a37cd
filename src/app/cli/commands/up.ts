import type { EventSink } from '../../../core/events.ts';
import { describeJournalEntry, readJournal } from '../../../deploy/changes.ts';
import { describeNodeEdit } from '../../../deploy/edit/plan-edit.ts';
import { LabExecutor } from '../../../deploy/executor.ts';
import { createTakenDownFailure, isBeingTakenDown, planUp, takeDown } from '../../../deploy/lifecycle.ts';
import { formatPlan } from '../../../deploy/reconcile.ts';
import { print } from '../../../report/terminal/print.ts';
import { waitForFirstResponses } from '../../../verify/actions/first-response.ts';
import { listForwardTargets } from '../../library/forward-target.ts';
import { type LabOptions, loadLab } from '../../library/load-lab.ts';
import { findEdit, startOrUpdateLab, withRunningOverrides } from '../../library/update-lab.ts';
import { booleanFlag, commonArguments, commonFlags, defineCommand, negatedFlag } from '../define-command.ts';
import { withSession } from '../session.ts';
import { importSingleLab } from './import.ts';

/** `lab up`: starts a lab or its missing parts, or applies the changes to its files. */
export const upCommand = defineCommand({
  arguments: { lab: commonArguments.labOrFiles },
  flags: {
    ...commonFlags.lab(),
    allowOutside: commonFlags.allowOutside(),
    recreate: booleanFlag('--recreate', 'Remove and recreate the lab, even if it is running'),
    wait: negatedFlag('--no-wait', 'Return when the nodes are ready, without waiting for services to respond'),
    dryRun: booleanFlag('--dry-run', 'Print the plan without changing anything'),
    timeout: commonFlags.timeout(),
  },
  examples: [
    'lab up fnat-keepalived',
    'lab up ./my/lab.yaml --name second',
    'lab up fnat-keepalived --kernel host --recreate',
  ],
  async run({ lab: args }, options) {
    const argument = importSingleLab(args, options);
    const loaded = loadLab(argument, options, { printWarnings: true });
    const load = (overrides: LabOptions) => loadLab(argument, { ...overrides, ...options });
    let silent: readonly string[] = [];
    await withSession({}, async ({ engine, emit, signal }) => {
      const lab = options.recreate ? loaded : await withRunningOverrides(engine, loaded, load);
      const upOptions = { emit, signal, recreate: options.recreate ?? false, bootTimeoutMs: options.timeout };
      if (options.dryRun) {
        const { plan } = (await findEdit(engine, lab, upOptions)) ?? {};
        if (plan) print([...plan.changes, ...plan.nodes.map(describeNodeEdit)].join('\n'));
        else print(formatPlan(await planUp(engine, lab, upOptions)) || 'nothing to do');
        return;
      }
      const { outcome, running, hasElection } = await startOrUpdateLab(engine, lab, upOptions);
      if (outcome === 'unchanged') {
        const changes = (await readJournal(new LabExecutor(engine, running, signal))).map(describeJournalEntry);
        if (changes.length > 0)
          emit({
            type: 'note',
            text: `still in effect: ${changes.join(', ')}; to undo that, run: lab heal ${lab.name}`,
          });
        if (changes.length > 0) return;
      }
      if (!options.wait) return;
      try {
        // A lab that was already running has nothing new to show, unless it is broken.
        const notes: EventSink = (event) =>
          (outcome !== 'unchanged' || (event.type === 'note' && event.text.includes('lab inspect'))) && emit(event);
        silent = await waitForFirstResponses(engine, running, notes, signal, hasElection);
      } catch (error) {
        const fabric = running.fabric.id;
        if (signal.aborted && outcome === 'created') await takeDown(engine, lab.name, emit, fabric);
        const nodes = [...running.nodes.values()].map((c) => c.id);
        if (!signal.aborted && (await isBeingTakenDown(engine, lab.name, fabric, nodes, error)))
          throw createTakenDownFailure(lab.name, 'started');
        throw error;
      }
      const [service] = listForwardTargets(lab);
      if (service && outcome === 'created' && !silent[0])
        emit({
          type: 'note',
          text: `to reach ${service} from this machine, run: lab port-forward ${lab.name} ${service}`,
        });
    });
    return silent[0] ? 1 : 0;
  },
});
