import { FAULT_KINDS, faultDefinitions } from '../../../cluster/faults/definitions.ts';
import { parseFaultOrThrow } from '../../../cluster/faults/enumerate.ts';
import { formatFaultSyntax } from '../../../cluster/faults/parse.ts';
import type { Fault } from '../../../core/model/step.ts';
import { formatColumns } from '../../../core/text/format.ts';
import { describeJournalEntry, readJournal } from '../../../deploy/changes.ts';
import { healAll } from '../../../deploy/faults/heal.ts';
import { LabExecutor } from '../../../deploy/lab-executor.ts';
import { requireRunningLab } from '../../../deploy/observe.ts';
import { print } from '../../../report/terminal/print.ts';
import { injectRequestedFault } from '../../library/inject-fault.ts';
import { commonArguments, commonFlags, defineCommand, positional } from '../define-command.ts';
import { readLabName } from '../select.ts';
import { withSession } from '../session.ts';

const USAGE_HINT = 'a fault is one word, KIND:TARGET, such as kill:lb1';

/** `lab fault`: injects a fault in a running lab, which stays active until `lab heal`. Without a fault, lists the active ones. */
export const faultCommand = defineCommand({
  arguments: {
    lab: positional(
      '[lab]',
      'Name of a running lab (default: that of ./lab.yaml; omit both arguments to list all fault kinds)',
      'running lab',
    ),
    fault: positional('[fault]', 'Fault to inject, such as kill:lb1 (omit to list active faults)', 'fault'),
  },
  usageHint: USAGE_HINT,
  examples: [
    'lab fault',
    'lab fault fnat-keepalived kill:lb1',
    'lab fault fnat-keepalived cut:lb1@lan',
    'lab fault fnat-keepalived',
  ],
  async run({ lab, fault: text }) {
    if (lab === undefined)
      return print(formatColumns(FAULT_KINDS.map((kind) => [formatFaultSyntax(kind), faultDefinitions[kind].summary])));
    await withLabAndFault(lab, text, async (executor, fault) => {
      if (fault) {
        const injectedAtUs = await injectRequestedFault(executor, fault);
        return print(`${formatTime(injectedAtUs)} ${faultDefinitions[fault.kind].describe(fault)[0]}`);
      }
      const active = await readJournal(executor);
      print(active.length === 0 ? 'no active faults' : active.map(describeJournalEntry).join('\n'));
    });
  },
});

/** `lab heal`: heals a fault, or everything that is active in the lab: see healAll. */
export const healCommand = defineCommand({
  arguments: {
    lab: commonArguments.runningLab,
    fault: positional('[fault]', 'Fault to heal (default: all active faults)', 'fault'),
  },
  flags: { timeout: commonFlags.timeout() },
  usageHint: USAGE_HINT,
  examples: ['lab heal fnat-keepalived', 'lab heal fnat-keepalived kill:lb1'],
  run: ({ lab = readLabName(), fault: text }, { timeout }) =>
    withLabAndFault(lab, text, (executor, fault) =>
      healAll(executor, fault, timeout, (healed) =>
        print(healed.timeUs === undefined ? healed.text : `${formatTime(healed.timeUs)} ${healed.text}`),
      ),
    ),
});

/** Finds the lab and parses the fault. A single argument is a fault if it has a colon, which no lab name has. */
async function withLabAndFault(
  first: string,
  second: string | undefined,
  work: (executor: LabExecutor, fault: Fault | undefined) => Promise<unknown>,
): Promise<void> {
  const [name, text] = second === undefined && first.includes(':') ? [readLabName(), first] : [first, second];
  await withSession({ quiet: true }, async ({ engine, signal }) => {
    const executor = new LabExecutor(engine, await requireRunningLab(engine, name), signal);
    await work(executor, text === undefined ? undefined : parseFaultOrThrow(executor.lab, text));
  });
}

function formatTime(timeUs: number): string {
  return new Date(timeUs / 1000).toISOString();
}
