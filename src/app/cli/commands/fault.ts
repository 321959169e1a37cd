import { formatColumns } from '../../../core/text/columns.ts';
import { LabExecutor } from '../../../deploy/executor.ts';
import { healAll } from '../../../deploy/faults/heal.ts';
import { injectPersistentFault } from '../../../deploy/faults/persistent.ts';
import { describeJournalEntry, readJournal } from '../../../deploy/journal.ts';
import { requireRunningLab } from '../../../deploy/observe.ts';
import { FAULT_KINDS, faultDefinitions } from '../../../nodes/faults/definitions.ts';
import { parseFaultOrThrow } from '../../../nodes/faults/enumerate.ts';
import { formatFaultSyntax } from '../../../nodes/faults/parse.ts';
import { print } from '../../../report/terminal/print.ts';
import { withSession } from '../session.ts';

/** Returns the list of all faults with their syntax. */
function formatFaultKinds(): string {
  return formatColumns(FAULT_KINDS.map((kind) => [formatFaultSyntax(kind), faultDefinitions[kind].summary]));
}

/**
 * `lab fault`: injects a fault in a running lab, which stays active until `lab heal`; without a fault, lists the active
 * ones; without a lab, lists all kinds.
 */
export async function runFault(name: string | undefined, text: string | undefined): Promise<number> {
  if (name === undefined) {
    print(formatFaultKinds());
    return 0;
  }
  return withSession({ quiet: true }, async ({ engine, signal }) => {
    const executor = new LabExecutor(engine, await requireRunningLab(engine, name), signal);
    if (text === undefined) {
      const active = await readJournal(executor);
      print(active.length === 0 ? 'no active faults' : active.map(describeJournalEntry).join('\n'));
      return 0;
    }
    const fault = parseFaultOrThrow(executor.lab, text);
    const injectedAtUs = await injectPersistentFault(executor, fault);
    print(`${new Date(injectedAtUs / 1000).toISOString()} ${faultDefinitions[fault.kind].describe(fault)[0]}`);
    return 0;
  });
}

/** `lab heal`: heals a fault, or everything that is active in the lab: see healAll. */
export async function runHeal(name: string, text: string | undefined, bootTimeoutMs: number): Promise<number> {
  return withSession({ quiet: true }, async ({ engine, signal }) => {
    const executor = new LabExecutor(engine, await requireRunningLab(engine, name), signal);
    const fault = text === undefined ? undefined : parseFaultOrThrow(executor.lab, text);
    await healAll(executor, fault, bootTimeoutMs, (healed) => {
      const timestamp = healed.timeUs === undefined ? '' : `${new Date(healed.timeUs / 1000).toISOString()} `;
      print(`${timestamp}${healed.text}`);
    });
    return 0;
  });
}
