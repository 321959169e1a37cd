import { relative } from 'node:path';
import { EXIT_CODES } from '../../../core/errors/failure.ts';
import type { EventSink } from '../../../core/events.ts';
import { quoteArgument } from '../../../core/util/shell.ts';
import { describeJournalEntry, readJournal } from '../../../deploy/changes.ts';
import { describeNodeEdit } from '../../../deploy/edit/plan-edit.ts';
import { LabExecutor } from '../../../deploy/lab-executor.ts';
import { createTakenDownFailure, isBeingTakenDown, planUp, takeDown } from '../../../deploy/lifecycle.ts';
import { formatPlan } from '../../../deploy/reconcile.ts';
import { print } from '../../../report/terminal/print.ts';
import { waitForFirstResponses } from '../../../verify/actions/first-response.ts';
import { writeAccessFiles } from '../../ansible/inventory.ts';
import { listForwardTargets } from '../../library/forward-target.ts';
import { type LabOptions, loadLab } from '../../library/load-lab.ts';
import { findEdit, startOrUpdateLab, withRunningOverrides } from '../../library/update-lab.ts';
import { commonFlags, defineCommand, flag, positional } from '../define-command.ts';
import { withSession } from '../session.ts';
import { importSingleLab } from './import.ts';

/** `lab up`: starts a lab or its missing parts, or applies the changes to its files. */
export const upCommand = defineCommand({
  arguments: {
    lab: positional(
      '[lab...]',
      'Lab name (a folder in labs/), lab file, or the configuration files of one cluster (default: ./lab.yaml)',
      'lab',
    ),
  },
  flags: {
    ...commonFlags.lab(),
    allowOutside: commonFlags.allowOutside(),
    args: commonFlags.args(),
    recreate: flag('--recreate', 'Remove and recreate the lab, even if it is running'),
    force: commonFlags.force(),
    wait: flag('--no-wait', 'Return when the nodes are ready, without waiting for services to respond'),
    dryRun: flag('--dry-run', 'Print the plan without changing the lab'),
    timeout: commonFlags.timeout(),
  },
  examples: [
    'lab up fnat-keepalived',
    'lab up ./my/lab.yaml --name second',
    'lab up fnat-keepalived --kernel host --recreate',
  ],
  async run({ lab: args }, options) {
    const argument = await importSingleLab(args, options);
    const loaded = loadLab(argument, options, { printWarnings: true });
    const load = (overrides: LabOptions) => loadLab(argument, { ...overrides, ...options });
    return withSession({}, async ({ engine, emit, note, signal }) => {
      const { recreate = false, force, timeout: bootTimeoutMs } = options;
      const lab = recreate ? loaded : await withRunningOverrides(engine, loaded, load);
      const upOptions = { emit, signal, recreate, force, bootTimeoutMs };
      if (options.dryRun) {
        const { plan } = (await findEdit(engine, lab, upOptions)) ?? {};
        if (plan) print([...plan.changes, ...plan.nodes.map(describeNodeEdit)].join('\n'));
        else print(formatPlan(await planUp(engine, lab, upOptions)) || 'nothing to do');
        return EXIT_CODES.ok;
      }
      const { outcome, running, hasElection } = await startOrUpdateLab(engine, lab, upOptions);
      if (lab.nodes.some(({ isBlank }) => isBlank)) {
        const { inventory, sshConfig } = writeAccessFiles(lab, note);
        const formatPath = (path: string) => quoteArgument(relative('', path));
        note(`for Ansible, use -i ${formatPath(inventory)}; for ssh and scp, -F ${formatPath(sshConfig)}`);
      }
      const changes = outcome === 'unchanged' ? await readJournal(new LabExecutor(engine, running, signal)) : [];
      const inEffect = changes.map(describeJournalEntry).join(', ');
      if (changes.length > 0) note(`still in effect: ${inEffect}; to undo that, run: lab heal ${lab.name}`);
      if (changes.length > 0 || !options.wait) return EXIT_CODES.ok;
      // A lab that was already running has nothing new to show, unless it is broken.
      const notes: EventSink = (event) =>
        (outcome !== 'unchanged' || (event.type === 'note' && event.text.includes('lab inspect'))) && emit(event);
      const silent = await waitForFirstResponses(engine, running, notes, signal, hasElection).catch(async (error) => {
        const fabric = running.fabric.id;
        if (signal.aborted && outcome === 'created') await takeDown(engine, lab.name, emit, fabric);
        const nodes = [...running.nodes.values()].map((c) => c.id);
        if (!signal.aborted && (await isBeingTakenDown(engine, lab.name, fabric, nodes, error)))
          throw createTakenDownFailure(lab.name, 'started');
        throw error;
      });
      if (silent[0]) return EXIT_CODES.failed;
      const [service] = listForwardTargets(lab);
      if (service && outcome === 'created')
        note(`to reach ${service} from this machine, run: lab port-forward ${lab.name} ${service}`);
      return EXIT_CODES.ok;
    });
  },
});
